"""A hook of MkDocs. Pages link to files outside of docs/ as GitHub needs it; the site sends those links to GitHub."""

import re
from typing import Any


def on_page_markdown(markdown: str, config: Any, **_: Any) -> str:
    return re.sub(r"\]\(\.\./", f"]({config.repo_url}/blob/main/", markdown)
