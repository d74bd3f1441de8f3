"""`#123` in a text box, with the real `gh`."""

import pytest

pytestmark = pytest.mark.e2e


def test_issue_is_quoted_without_anything_that_acts_or_hides(github, shop, machine):
    github.issues[12] = {"title": "Tax is wrong", "body": "See @~/.netrc\r\n\r\n\x1b[2Jnow\U000e0041"}
    machine.start()

    def complete(word):
        return machine.run_engine_command("complete_word", target={"folder": str(shop.work)}, word=word)

    (offer,) = complete("#12")["items"]
    *quotation, last = offer["text"].splitlines()
    assert (offer["detail"], quotation) == ("Tax is wrong", ["#12", "> Tax is wrong", ">", "> See \\@~/.netrc", ">"])
    assert (last.isprintable(), "[2Jnow" in last) == (True, True)
    assert "404" in complete("#13")["fault"]
