import os
import sys


def database(name: str, **test: object) -> dict[str, object]:
    return {"ENGINE": "django.db.backends.sqlite3", "NAME": f"real-{name}", "TEST": test}


SECRET_KEY, INSTALLED_APPS = "test", ["store"]
TASKS = {"default": {"BACKEND": "tandem.django.Backend", "OPTIONS": {"app": "store.work.app"}}}
EMAIL_BACKEND, EMAIL_FILE_PATH = "django.core.mail.backends.filebased.EmailBackend", "real-mail"
PAYMENTS = "sandbox" if "test" in sys.argv else "live"
DATABASES = {
    "default": database("default", NAME="default.sqlite3"),
    "replica": database("replica", MIRROR="default"),
    "unused": database("unused", NAME="unused.sqlite3"),
    "memory": database("memory"),
}
if name := os.environ.get("STORE_POSTGRES"):
    postgres = {"ENGINE": "django.db.backends.postgresql", "NAME": name, "CONN_MAX_AGE": None}
    DATABASES.update(default=postgres, replica={**postgres, "TEST": {"MIRROR": "default"}})
