"""Settings for a trial on your own machine."""

from pathlib import Path

TASKS = {
    "default": {
        "BACKEND": "tandem.django.Backend",
        "OPTIONS": {"app": "library.work.app"},
    }
}

DEBUG = True
SECRET_KEY = "only for this example"
INSTALLED_APPS = ["library"]
ROOT_URLCONF = "library.urls"
MIDDLEWARE = ["django.middleware.csrf.CsrfViewMiddleware"]
TEMPLATES = [{"BACKEND": "django.template.backends.django.DjangoTemplates", "APP_DIRS": True}]
DATABASES = {
    "default": {
        "ENGINE": "django.db.backends.sqlite3",
        "NAME": Path(__file__).parent.parent / "db.sqlite3",
        "OPTIONS": {"transaction_mode": "IMMEDIATE", "timeout": 30},  # Several processes write.
    }
}
