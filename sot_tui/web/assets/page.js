// Starts textual-serve's terminal, and adds what it lacks: a relative socket address, a font size that fits, the
// tab's title and touch input. textual.js exposes no objects, so this file uses only its elements and its socket.

import { connectTouchInput } from "./touch.js";

const MIN_COLUMNS = 50; // the narrowest screen that the dashboard is laid out for
const CELL_WIDTH_EM = 0.6;
const MIN_FONT_PX = 10;
const MAX_FONT_PX = 16;
const TITLE_SEQUENCE = /\x1b\]2;([^\x07]*)\x07/;

const terminal = document.getElementById("terminal");
const startTerminal = window.onload;
let socket = null;

window.WebSocket = class extends WebSocket {
  constructor(url) {
    super(url);
    socket = this;
    this.addEventListener("message", ({ data }) => showTitle(data));
    this.addEventListener("close", () => (document.title = "sot: disconnected"));
  }

  send(data) {
    if (this.readyState === WebSocket.OPEN) super.send(data); // textual.js also sends while connecting, which throws
  }
};

/** Sends one message of textual-serve's protocol, such as ("stdin", text). */
function send(...message) {
  socket?.send(JSON.stringify(message));
}

/** Copies a window title from the dashboard's output to the browser's tab. A title is never split across messages. */
function showTitle(data) {
  const match = typeof data !== "string" && TITLE_SEQUENCE.exec(new TextDecoder().decode(data));
  if (match) document.title = match[1];
}

/** Returns the size from `?fontsize=`, or else the largest that fits. A phone gets the same size either way up. */
function chooseFontSize() {
  const requested = parseInt(new URLSearchParams(location.search).get("fontsize"), 10);
  if (requested > 0) return requested;
  const width = isTouchScreen() ? Math.min(innerWidth, screen.width, screen.height) : innerWidth;
  return Math.max(MIN_FONT_PX, Math.min(MAX_FONT_PX, Math.floor(width / MIN_COLUMNS / CELL_WIDTH_EM)));
}

function isTouchScreen() {
  return matchMedia("(pointer: coarse)").matches;
}

/** Keeps the page above the on-screen keyboard. Safari lays the keyboard over the page instead of resizing it. */
function fitToVisibleArea() {
  if (visualViewport.scale > 1.01) return; // the user has zoomed in, which must not resize the dashboard
  document.body.style.top = `${visualViewport.offsetTop}px`;
  document.body.style.height = `${visualViewport.height}px`;
  window.onresize?.(); // textual.js fits the terminal to its element
}

window.onload = async () => {
  const fontSize = chooseFontSize();
  // The terminal measures its cells once, so the font must be there first. Without it, a fallback font is used.
  await document.fonts.load(`${fontSize}px "Roboto Mono"`).catch(() => {});
  terminal.dataset.fontSize = fontSize;
  terminal.dataset.sessionWebsocketUrl = `ws://${location.host}${location.pathname}ws`;
  // Chromium's phone emulation misreports this size, and the terminal would draw its text three times too large.
  if (isTouchScreen()) delete ResizeObserverEntry.prototype.devicePixelContentBoxSize;
  fitToVisibleArea();
  startTerminal();
  visualViewport.addEventListener("resize", fitToVisibleArea);
  visualViewport.addEventListener("scroll", fitToVisibleArea);
  connectTouchInput(terminal, send, fontSize);

  const terminalInput = terminal.querySelector("textarea");
  if (isTouchScreen()) terminalInput.inputMode = "none"; // so that a tap selects without raising the keyboard
  terminalInput.focus();
};

document.getElementById("reconnect").addEventListener("click", () => location.reload());
