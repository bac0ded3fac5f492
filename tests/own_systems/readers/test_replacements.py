"""The programs that ``polyarch.yaml`` names in place of images, or beside them."""

from polyarch.own_systems.description import front_of, is_dashboard
from polyarch.own_systems.spares import programs_in


def test_a_mail_catcher_is_none_of_the_users_programs(project):
    project.file("polyarch.yaml", "services: {inbox: node smtp.js}")
    found = project.read("""
services:
  inbox: {image: axllent/mailpit, ports: ["8025:8025"]}
  shop: {command: node shop.js, ports: ["80:80"], depends_on: [inbox]}
""")
    assert [(one.what, is_dashboard(one)) for one in found.services] == [("Mailpit", True), ("", False)]
    assert (front_of(found), programs_in(found, "shop")) == ("shop", ["shop"])
