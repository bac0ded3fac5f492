"""Recognises dashboards and mail catchers by the names of their images."""

_SIDE_TOOLS = {
    "adminer", "cadvisor", "dozzle", "flower", "grafana", "kafdrop", "kafka-ui", "kibana", "mongo-express",
    "node-exporter", "pgadmin4", "pgweb", "phpmyadmin", "portainer", "portainer-ce", "redis-commander",
    "redisinsight", "visualizer", "watchtower", "akhq", "kowl", "cp-enterprise-control-center",
    "bull-board", "cloudbeaver", "dbgate", "phppgadmin", "phpredisadmin", "swagger-ui",
}  # fmt: skip
_MAIL_CATCHERS = {
    "inbucket": "Inbucket", "mailcatcher": "MailCatcher", "mailcrab": "MailCrab", "maildev": "MailDev",
    "mailhog": "MailHog", "mailpit": "Mailpit", "smtp4dev": "smtp4dev",
}  # fmt: skip
MAIL_CATCHERS = frozenset(_MAIL_CATCHERS.values())
"""The products that stand for a mail server during development."""
_CONSOLES = ("redpandadata/console", "vectorized/console", "conduktor/conduktor-console")
"""Side tools whose last name says too little."""


def short_name(name: str) -> str:
    """An image or a program without its registry, folder and version."""
    return name.partition("@")[0].rpartition("/")[2].partition(":")[0].lower()


def is_side_tool(image: str) -> bool:
    """Whether an image is a dashboard or an admin page, which users' requests do not need."""
    return short_name(image) in _SIDE_TOOLS or any(name in image for name in _CONSOLES)


def mail_catcher_in(*names: str) -> str:
    """The mail catcher that one of these images or programs is; empty if none is."""
    return next((_MAIL_CATCHERS[name] for name in map(short_name, names) if name in _MAIL_CATCHERS), "")
