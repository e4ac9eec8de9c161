"""The hash of the code of an app."""

import tandem
from tandem import _code_hash


def test_a_module_that_is_not_imported_counts_but_its_folder_does_not(tmp_path, monkeypatch):
    monkeypatch.setattr(_code_hash, "_modules", lambda app: ())  # Other tests import files and remove them.

    def hash_with(folder, text):
        (tmp_path / folder).mkdir()
        (tmp_path / folder / "tasks.py").write_text(text)
        app = tandem.App("hashed")
        app._code_folders = lambda: [str(tmp_path / folder)]
        return _code_hash.code_hash(app)

    assert hash_with("a", "def f(x): ...") == hash_with("b", "def f(x): ...") != hash_with("c", "def f(y): ...")
