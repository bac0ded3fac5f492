"""Users that suit several releases: ``python journeys.py NAME`` uses the application at ``POLYARCH_URL``.

Like a browser, they send what a page's form holds.  Each returns a function with which the user comes back:
it reads what was written, in the old session and after a new login."""

import itertools
import os
import re
import sys
from html.parser import HTMLParser
from urllib.parse import urljoin

import requests
from users import PASSWORD, SEEDED


class StepError(Exception):
    pass


class Site:
    def __init__(self, addresses):
        self.addresses, self.requests = addresses, 0

    def next_address(self):
        self.requests += 1
        return next(self.addresses)


class Forms(HTMLParser):
    """The action of each form of a page, and the values that it sends if nobody types."""

    def __init__(self, text):
        super().__init__(convert_charrefs=True)
        self.forms, self.values, self.select, self.textarea = [], {}, {}, None
        self.feed(text)

    def handle_starttag(self, tag, attrs):
        attrs = dict(attrs)
        name, value, kind = attrs.get("name"), attrs.get("value") or "", attrs.get("type")
        if tag == "form":
            self.values = {}
            self.forms.append((attrs.get("action") or "", self.values))
        elif tag == "input" and name and kind not in ("submit", "button", "file"):
            values = self.values.setdefault(name, [])
            if kind not in ("checkbox", "radio") or "checked" in attrs:
                values.append(value)
        elif tag == "textarea":
            self.textarea = self.values[name] = [""]
        elif tag == "select":
            self.select, self.values[name] = attrs, []
        elif tag == "option" and self.select:
            values = self.values[self.select.get("name")]
            if "multiple" in self.select:
                values += [value] if "selected" in attrs else []
            elif "selected" in attrs or not values:
                values[:] = [value]

    def handle_data(self, data):
        if self.textarea:
            self.textarea[0] += data.strip()

    def handle_endtag(self, tag):
        if tag in ("textarea", "select"):
            self.textarea, self.select = None, {}


class Visitor:
    def __init__(self, site, auth=None):
        self.site, self.path, self.session = site, "/", requests.Session()
        self.session.trust_env, self.session.auth = False, auth

    def send(self, method, path, shows="", **body):
        """Follows redirects, each of which may reach another instance."""
        url = self.site.next_address() + path
        answer = self.session.request(method, url, allow_redirects=False, timeout=120, **body)
        if answer.is_redirect:
            return self.send("GET", urljoin(path, answer.headers["Location"]), shows)
        if not answer.ok:
            raise StepError(f"{method} {path} gives {answer.status_code}")
        if shows not in answer.text:
            raise StepError(f"{method} {path} does not show {shows!r}")
        self.path = path
        return answer

    def submit(self, page, shows="", /, **typed):
        """Opens a page, and submits the form that has these fields."""
        forms = [form for form in Forms(self.send("GET", page).text).forms if typed.keys() <= form[1].keys()]
        if not forms:
            raise StepError(f"GET {self.path} has no form with {', '.join(typed)}")
        action, values = forms[0]
        answer = self.send("POST", urljoin(self.path, action), shows, data=values | typed)
        if answer.request.method == "POST":
            raise StepError(f"POST {self.path} shows its form again")
        return answer


def kinto(site, name):
    Visitor(site).send("PUT", f"/v1/accounts/{name}", json={"data": {"password": PASSWORD}})
    user, collections = Visitor(site, (name, PASSWORD)), f"/v1/buckets/{name}/collections"
    user.send("POST", "/v1/buckets", json={"data": {"id": name}})
    user.send("POST", collections, json={"data": {"id": "sightings"}})
    records = f"{collections}/sightings/records"
    kept, removed = (
        user.send("POST", records, title, json={"data": {"title": title}}).json()["data"]
        for title in ("Herons at dawn", "Otters at dusk")
    )
    user.send("GET", records, "Otters at dusk")
    user.send("PATCH", f"{records}/{kept['id']}", json={"data": {"status": "confirmed"}})
    user.send("DELETE", f"{records}/{removed['id']}")

    def come_back():
        shown = user.send("GET", records).json()["data"]
        if [(record["title"], record.get("status")) for record in shown] != [("Herons at dawn", "confirmed")]:
            raise StepError(f"GET {records} shows {shown}")
        if shown[0]["last_modified"] <= removed["last_modified"]:
            raise StepError(f"GET {records} shows no new time for a changed record")

    return come_back


def ihatemoney(site, name):
    user, bills = Visitor(site), f"/{name}/"
    user.submit("/create", id=name, name="Herons", password=PASSWORD, contact_email="ada@example.com")
    for member in "Ada", "Grace":
        user.submit(f"{bills}members/add", member, name=member)
    ada = re.search(r'<option[^>]* value="(\d+)">Ada<', user.send("GET", bills, "Ada").text)[1]
    page = user.submit(f"{bills}add", "Binoculars", what="Binoculars", amount="120", payer=ada)
    user.submit(re.search(rf"{bills}edit/\d+", page.text)[0], "140.00", amount="140")

    def come_back():
        user.send("GET", f"{bills}history", "Binoculars")
        Visitor(site).submit(f"/authenticate?project_id={name}", "140.00", id=name, password=PASSWORD)

    return come_back


def helpdesk(site, name):
    staff, customer, email = Visitor(site), Visitor(site), f"{name}@example.com"
    staff.submit("/login/?next=/admin/", username="grace", password=SEEDED)
    staff.submit("/admin/auth/user/add/", name, username=name, password1=PASSWORD, password2=PASSWORD)
    customer.submit("/login/", username=name, password=PASSWORD)
    customer.submit(
        "/tickets/submit/", "The hide leaks",
        queue="1", title="The hide leaks", body="Above the door", submitter_email=email,
    )  # fmt: skip
    public, ticket = customer.path, "/tickets/{}/".format(re.search(r"repairs-(\d+)", customer.path)[1])
    staff.submit(f"{ticket}edit/", "The roof leaks", title="The roof leaks")
    staff.submit(ticket, "new felt", comment="It has new felt", new_status="3", public="1")

    def come_back():
        staff.send("GET", ticket, "new felt")
        again = Visitor(site)
        again.submit("/login/", username=name, password=PASSWORD)
        again.send("GET", public, "new felt")

    return come_back


JOURNEYS = {"kinto": kinto, "ihatemoney": ihatemoney, "helpdesk": helpdesk}

if __name__ == "__main__":
    JOURNEYS[sys.argv[1]](Site(itertools.repeat(os.environ["POLYARCH_URL"])), "herons")()
