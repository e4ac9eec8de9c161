"""Reads the cases that the tests in Go, Python and TypeScript share. See clients/testdata/README.md."""

import re
import subprocess

import pytest
from support import ROOT

Case = dict[str, str]


def read(file: str) -> list[Case]:
    defaults, *blocks = (ROOT / "clients/testdata" / file).read_text("utf-8").split("\n== ")
    assert blocks, f"{file} has no cases"
    return [_fields(f"{defaults}\nname: {block}") for block in blocks]


def each(file: str) -> pytest.MarkDecorator:
    """Runs a test once for each case, which it gets as the parameter case."""
    return pytest.mark.parametrize("case", read(file), ids=lambda case: case["name"])


def shell(script: str) -> bytes:
    return subprocess.check_output(["sh", "-ec", script]) if script else b""


def _fields(text: str) -> Case:
    fields = re.findall(r"^([a-z-]+)(?: \((.*?)\))?: ?(.*)$", text, re.MULTILINE)
    return {key: value for key, languages, value in fields if not languages or "python" in languages}
