"""What differs from the project that ``wagtail start`` makes."""

from journal.settings import base
from journal.settings.base import *  # noqa: F403

SECRET_KEY = "example"
ALLOWED_HOSTS = ["localhost"]
WAGTAIL_ENABLE_UPDATE_CHECK, WAGTAIL_GRAVATAR_PROVIDER_URL = False, None
EMAIL_BACKEND = "django.core.mail.backends.dummy.EmailBackend"
INSTALLED_APPS = [*base.INSTALLED_APPS, "django.contrib.postgres"]
MIDDLEWARE, WHITENOISE_USE_FINDERS = ["whitenoise.middleware.WhiteNoiseMiddleware", *base.MIDDLEWARE], True
DATABASES = {
    "default": {
        "ENGINE": "django.db.backends.postgresql",
        "HOST": "db", "NAME": "wagtail", "USER": "wagtail", "PASSWORD": "example",
    }
}  # fmt: skip
LOGGING = {
    "version": 1,
    "disable_existing_loggers": False,
    "handlers": {"out": {"class": "logging.StreamHandler"}},
    "root": {"handlers": ["out"]},
}
