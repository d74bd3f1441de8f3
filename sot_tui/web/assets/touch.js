// Input on a touch screen: the key bar, the on-screen keyboard, and scrolling by a swipe.

const BACKSPACE = "\x7f";
const PADDING = "\u00a0".repeat(64); // keyboards report Backspace only if the field has something to delete
const SWIPE_STEP_EM = 2.6; // two lines, which is how far the dashboard scrolls for one step of a wheel

const field = document.getElementById("typing");
const ctrlButton = document.getElementById("ctrl");
const keyboardButton = document.getElementById("keyboard");

const isPressed = (button) => button.getAttribute("aria-pressed") === "true";
const setPressed = (button, pressed) => button.setAttribute("aria-pressed", pressed);
const isKeyboardOpen = () => document.activeElement === field;

/** The text in the hidden field that has been sent already. */
let sentText = "";

export function connectTouchInput(terminal, send, fontSize) {
  const sendKeys = (keys) => send("stdin", applyCtrl(keys));
  connectKeyBar(sendKeys);
  connectKeyboard(terminal, send, sendKeys);
  connectSwipe(terminal, fontSize * SWIPE_STEP_EM);
}

/** Turns a character into its control code if the Ctrl button is down, and releases the button. */
function applyCtrl(keys) {
  const held = isPressed(ctrlButton);
  setPressed(ctrlButton, false);
  return held && /^[a-z@[\\\]^_ ]$/i.test(keys) ? String.fromCharCode(keys.charCodeAt(0) & 0x1f) : keys;
}

/** Forgets the word being typed, so that the keyboard cannot rewrite it after the cursor has moved. */
function resetField() {
  field.value = sentText = PADDING;
}

function connectKeyBar(sendKeys) {
  const bar = document.getElementById("key-bar");
  bar.addEventListener("mousedown", (event) => event.preventDefault()); // keeps the focus, and so the keyboard
  for (const button of bar.querySelectorAll("[data-sends]")) {
    button.addEventListener("click", () => {
      sendKeys(decodeURIComponent(button.dataset.sends));
      resetField();
    });
  }
  ctrlButton.addEventListener("click", () => {
    setPressed(ctrlButton, !isPressed(ctrlButton));
    resetField();
    if (isPressed(ctrlButton)) field.focus();
  });
}

/**
 * Sends each change to a hidden field as keys. The terminal's own field holds back text that is being composed, and
 * Android's keyboards compose every word, so a one-letter command would wait for a space.
 */
function connectKeyboard(terminal, send, sendKeys) {
  const terminalInput = terminal.querySelector("textarea");
  const focusTerminal = terminalInput.focus.bind(terminalInput);
  // The terminal takes the focus at every tap, which would close the keyboard.
  terminalInput.focus = (options) => (isKeyboardOpen() ? resetField() : focusTerminal(options));

  keyboardButton.addEventListener("click", () => (isKeyboardOpen() ? focusTerminal() : field.focus()));
  field.addEventListener("focus", () => {
    setPressed(keyboardButton, true);
    resetField();
    send("focus");
  });
  field.addEventListener("blur", () => {
    setPressed(keyboardButton, false);
    send("blur");
  });
  field.addEventListener("input", (event) => {
    const { deleted, added } = compareText(sentText, field.value);
    const endsWord = isPressed(ctrlButton) || added.includes("\n");
    const isPaste = event.inputType === "insertFromPaste" || /\n./s.test(added);
    sentText = field.value;
    if (deleted || added) sendKeys(BACKSPACE.repeat(deleted) + (isPaste ? encodePaste(added) : added.replace("\n", "\r")));
    if (endsWord || sentText.length < PADDING.length) resetField();
  });
  // A hardware keyboard's special keys change no text, so the terminal must encode them.
  field.addEventListener("keydown", (event) => {
    const isSpecial = /^(Arrow.*|Page.*|Home|End|Delete|Escape|Tab|F\d+)$/.test(event.key);
    if (isSpecial || (event.ctrlKey && !event.altKey)) {
      event.preventDefault();
      terminalInput.dispatchEvent(new KeyboardEvent("keydown", event));
      resetField();
    }
  });
}

/** Returns how many characters to delete from the end of `before`, and the text to add, to get `after`. */
function compareText(before, after) {
  const [old, current] = [Array.from(before), Array.from(after)];
  let shared = 0;
  while (shared < old.length && old[shared] === current[shared]) shared += 1;
  // Deleting a word can take all of the padding with it. That counts as one Backspace.
  const deleted = shared < PADDING.length ? Math.max(old.length - PADDING.length, 1) : old.length - shared;
  return { deleted, added: current.slice(shared).join("") };
}

/** Marks text as pasted, so that its line breaks submit nothing. */
function encodePaste(text) {
  return `\x1b[200~${text.replaceAll("\x1b", "")}\x1b[201~`;
}

/** Turns a vertical swipe into mouse wheel steps at the place where it began. */
function connectSwipe(terminal, stepPixels) {
  const screenElement = terminal.querySelector(".xterm-screen");
  let start = null;
  let lastStepY = 0;
  terminal.addEventListener("touchstart", ({ touches }) => {
    start = touches.length === 1 ? { clientX: touches[0].clientX, clientY: touches[0].clientY } : null;
    lastStepY = touches[0].clientY;
  });
  terminal.addEventListener("touchmove", ({ touches }) => {
    while (start && Math.abs(lastStepY - touches[0].clientY) >= stepPixels) {
      const deltaY = Math.sign(lastStepY - touches[0].clientY);
      lastStepY -= deltaY * stepPixels;
      const step = { ...start, deltaY, deltaMode: WheelEvent.DOM_DELTA_LINE, bubbles: true, cancelable: true };
      screenElement.dispatchEvent(new WheelEvent("wheel", step));
    }
  });
}
