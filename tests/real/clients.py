"""HTTP clients for ``reproduce.py``.  Each method that is named after a request prepares it, and returns a
function that sends it and says whether it succeeded, or a pair of them for a race of different requests.
``queries`` holds what is read from the database."""

import html
import re
import time

import requests
from users import PASSWORD, SEEDED


def unique():
    return f"herons{time.time_ns()}"


def counts(*tables):
    return {table: f"count(*) FROM {table}" for table in tables}


def token(page):
    return dict(re.findall(r'name="(\w*csrf\w*)"[^>]* value="(.*?)"', page.text))


def eventually(attempt):
    end = time.monotonic() + 300
    while True:
        try:
            if attempt():
                return
        except OSError:
            pass
        assert time.monotonic() < end, "a server has not started"
        time.sleep(0.5)


class Client(requests.Session):
    background_seconds = 0.5
    """How long the application may go on working after an answer."""

    def __init__(self, port, sql):
        super().__init__()
        self.port, self.sql, self.statuses = port, sql, []
        self.base, self.trust_env = f"http://localhost:{port}", False
        self.headers["Connection"] = "close"

    def request(self, method, url, **more):
        answer = super().request(method, self.base + url, timeout=120, **more)
        self.statuses.append(answer.status_code)
        return answer

    def read(self):
        results = {name: self.sql(f"SELECT {query}") for name, query in self.queries.items()}
        return results | {"server errors": str(self.statuses.count(500))}

    def newest(self, table):
        return self.sql(f"SELECT max(id) FROM {table}")

    def stranger(self):
        """A client without cookies."""
        other = Client(self.port, self.sql)
        other.statuses = self.statuses
        return other

    def click(self, page, action="", /, **fields):
        """Submits a form with the same cookies each time, like a double click.  A redirect means success."""
        shown = self.get(page)
        action, data, cookies = action or shown.request.path_url, token(shown) | fields, self.cookies.copy()
        return lambda: self.stranger().post(action, data, cookies=cookies, allow_redirects=False).is_redirect

    def form(self, page, action="", /, **fields):
        """A function that submits the page's form, with its CSRF token."""
        shown = self.get(page)
        return lambda: self.post(action or shown.request.path_url, token(shown) | fields)


class WordPress(Client):
    queries = {
        "published": "count(*) FROM wp_posts WHERE post_status = 'publish'",
        "slugs": "count(DISTINCT post_name) FROM wp_posts WHERE post_status = 'publish'",
        "revisions": "count(*) FROM wp_posts WHERE post_type = 'revision'",
        "automatic drafts": "count(*) FROM wp_posts WHERE post_status = 'auto-draft'",
        "comments": "count(*) FROM wp_comments",
        "counted": "count FROM wp_term_taxonomy WHERE term_id = 1",
        "session lists": "count(*) FROM wp_usermeta WHERE meta_key = 'session_tokens'",
        "preferences": "count(*) FROM wp_usermeta WHERE meta_key = 'wp_persisted_preferences'",
        "styles": "count(*) FROM wp_posts WHERE post_type = 'wp_global_styles'",
        "enclosure notes": "count(*) FROM wp_postmeta WHERE meta_key = '_encloseme'",
        "trash notes": "count(*) FROM wp_postmeta WHERE meta_key = '_wp_trash_meta_status'",
    }

    def log_in(self):
        self.form(
            "/wp-admin/install.php", "/wp-admin/install.php?step=2", weblog_title="Notes", user_name="ada",
            admin_password=PASSWORD, admin_password2=PASSWORD, admin_email="ada@example.com", blog_public=0,
        )()  # fmt: skip
        self.form("/wp-login.php", log="ada", pwd=PASSWORD)()
        editor = self.get("/wp-admin/post-new.php").text
        self.headers["X-WP-Nonce"] = re.search(r'createNonceMiddleware\(\s+"(\w+)', editor)[1]

    def open_editor(self):
        return lambda: self.get("/wp-admin/post-new.php").ok

    def create(self, draft=""):
        post = {"title": unique(), "status": "publish"}
        return lambda: self.post(f"/index.php?rest_route=/wp/v2/posts{draft}", json=post).ok

    def save(self):
        editor = self.get("/wp-admin/post-new.php").text
        return self.create("/" + re.search(r"name=.post_ID. value=.(\d+)", editor)[1])

    def comment(self):
        comment = {"comment": unique(), "comment_post_ID": 1}
        return lambda: self.post("/wp-comments-post.php", comment).ok

    def first_login(self):
        account = {"username": (name := unique()), "email": f"{name}@example.com", "password": PASSWORD}
        self.post("/index.php?rest_route=/wp/v2/users", json=account)
        return self.stranger().click("/wp-login.php", log=name, pwd=PASSWORD)

    def first_dashboard(self):
        self.sql("DELETE FROM wp_usermeta WHERE meta_key = 'wp_dashboard_quick_press_last_post_id'")
        return lambda: self.get("/wp-admin/").ok

    def first_themes(self):
        self.sql("DELETE FROM wp_posts WHERE post_type = 'wp_global_styles'")
        return lambda: self.get("/index.php?rest_route=/wp/v2/themes&status=active").ok

    def first_preference(self):
        self.sql("DELETE FROM wp_usermeta WHERE meta_key = 'wp_persisted_preferences'")
        return self.preference()

    def later_preference(self):
        self.first_preference()()
        return self.preference()

    def preference(self):
        user = {"meta": {"persisted_preferences": {"core/edit-post": {"panel": unique()}}}}
        return lambda: self.post("/index.php?rest_route=/wp/v2/users/me", json=user).ok

    def trash(self):
        self.create()()
        link = re.search(r'/wp-admin/post.php[^"]*action=trash[^"]*', self.get("/wp-admin/edit.php").text)[0]
        return lambda: self.get(html.unescape(link), allow_redirects=False).is_redirect


class Gitea(Client):
    background_seconds = 5
    queries = counts("repository", "issue", "action", "comment") | {
        "closed": "count(*) FROM issue WHERE is_closed",
        "users": 'count(*) FROM "user"',
        "administrators": 'count(*) FROM "user" WHERE is_admin',
        "negative counts": "count(*) FROM repository WHERE num_issues < 0",
        "counted as closed": "sum(num_closed_issues) FROM repository",
        "without files": "count(*) FROM repository WHERE git_size = 0",
    }

    def log_in(self):
        defaults = re.findall(r'<input [^>]*name="(\w+)"[^>]* value="(.*?)"', self.get("/").text)
        self.post("/", dict(defaults) | {"offline_mode": "on", "disable_gravatar": "on"})
        eventually(lambda: 'name="retype"' in self.get("/user/sign_up").text)
        self.form(
            "/user/sign_up", user_name="ada", email="ada@example.com", password=PASSWORD, retype=PASSWORD
        )()

    def repository(self, name=""):
        send = self.form("/repo/create", uid=1, repo_name=name or unique(), object_format_name="sha1")
        return lambda: "/ada/" in send().url

    def issue_form(self):
        self.repository(name := unique())()
        return self.form(f"/ada/{name}/issues/new", title="Count the nests")

    def issue(self):
        send = self.issue_form()
        return lambda: send().ok

    def sign_up(self):
        account = {"user_name": (name := unique()), "email": f"{name}@example.com"}
        return self.stranger().click("/user/sign_up", password=PASSWORD, retype=PASSWORD, **account)

    def first_sign_up(self):
        """It deletes this client's account too, so its cases come last."""
        self.sql('DELETE FROM "user"')
        return self.sign_up()

    def sign_up_with_retry(self):
        send = self.first_sign_up()
        return lambda: send() or send()

    def new_issue(self):
        return self.issue_form()().json()["redirect"]

    def change_issue(self, action, page="", **fields):
        page = page or self.new_issue()
        send = self.form(page, f"{page}/{action}", **fields)
        return lambda: send().ok

    def rename_issue(self):
        return self.change_issue("title", title="Count the eggs")

    def delete_issue(self):
        return self.change_issue("delete")

    def close_issue(self):
        return self.change_issue("comments", status="close")

    def delete_and_close(self):
        page = self.new_issue()
        return self.change_issue("delete", page), self.change_issue("comments", page, status="close")

    def rename_and_delete(self):
        page = self.new_issue()
        return self.change_issue("title", page, title="Count the eggs"), self.change_issue("delete", page)


class Oscar(Client):
    queries = {
        "orders": "count(*) FROM order_order",
        "addresses": "count(*) FROM order_shippingaddress",
        "session": "session_data FROM django_session ORDER BY session_key",
        "users": "count(*) FROM auth_user",
        "active": "count(*) FROM auth_user WHERE is_active",
        "baskets": "count(*) FROM basket_basket",
    }

    def log_in(self):
        self.form("/accounts/register/", email="ada@example.com", password1=PASSWORD, password2=PASSWORD)()

    def register(self):
        account = {"email": f"{unique()}@example.com", "password1": PASSWORD, "password2": PASSWORD}
        return self.stranger().click("/accounts/register/", **account)

    def first_page(self):
        self.sql("UPDATE basket_basket SET owner_id = NULL")
        return lambda: self.get("/accounts/profile/").ok

    def order(self):
        self.form("/catalogue/field-guide_1/", "/basket/add/1/", quantity=1)()
        self.form("/checkout/", first_name=unique(), last_name="B", line1="C", line4="D", postcode="N1 9GU")()
        send = self.form("/checkout/preview/", action="place_order")
        return lambda: "thank-you" in send().url


class Wagtail(Client):
    queries = {
        "pages": "count(*) FROM wagtailcore_page",
        "live": "count(*) FROM wagtailcore_page WHERE live",
        "published": "count(first_published_at) FROM wagtailcore_page",
        "revisions": "count(*) FROM wagtailcore_revision",
        "log entries": "count(*) FROM wagtailcore_pagelogentry",
        "unpublished under the old title": "count(*) FROM wagtailcore_pagelogentry"
        " WHERE action = 'wagtail.unpublish' AND label = 'Herons'",
        "deleted under the old title": "count(*) FROM wagtailcore_pagelogentry"
        " WHERE action = 'wagtail.delete' AND label = 'Herons'",
        "revisions of live pages": "count(*) FROM wagtailcore_revision WHERE content->>'live' = 'true'",
        "children": "numchild FROM wagtailcore_page WHERE id = 3",
        "title pairs": "count(DISTINCT (content->>'title', content->>'draft_title'))"
        " FROM wagtailcore_revision",
    }

    def log_in(self):
        self.form("/admin/", username="ada", password=SEEDED)()

    def publish(self):
        fields = {"comments-TOTAL_FORMS": 0, "comments-INITIAL_FORMS": 0, "action-publish": "yes"}
        send = self.form("/admin/pages/3/add_subpage/", title="Herons", slug=unique(), **fields)
        return lambda: "/add/" not in send().url

    def change(self, action, **fields):
        return self.click(f"/admin/pages/{self.newest('wagtailcore_page')}/{action}/", **fields)

    def edit(self):
        self.publish()()
        fields = {"comments-TOTAL_FORMS": 0, "comments-INITIAL_FORMS": 0}
        return self.change("edit", title=unique(), slug=unique(), **fields)

    def edit_and_unpublish(self):
        return self.edit(), self.change("unpublish")

    def edit_and_delete(self):
        return self.edit(), self.change("delete")

    def unpublish_and_delete(self):
        return self.unpublish(), self.change("delete")

    def unpublish(self):
        self.publish()()
        return self.change("unpublish")

    def delete_page(self):
        for _ in range(2):  # one remains, so that the parent's count has room to fall
            self.publish()()
        return self.change("delete")


class Synapse(Client):
    background_seconds = 5
    api = "/_matrix/client/v3"
    queries = counts(
        "rooms", "state_groups", "event_json", "event_auth", "room_memberships",
        "profiles", "access_tokens", "event_forward_extremities", "worker_read_write_locks",
    ) | {
        "participants": "count(*) FROM room_memberships WHERE participant",
        "used tokens": "count(*) FROM access_tokens WHERE used",
        "device positions": "count(*) FROM stream_positions WHERE stream_name = 'device_lists_stream'",
        "federation position": "'at ' || stream_id FROM federation_stream_position WHERE type = 'events'",
    }  # fmt: skip

    def account(self):
        time.sleep(6)  # Synapse allows a registration every six seconds
        return {"username": unique(), "password": PASSWORD, "auth": {"type": "m.login.dummy"}}

    def log_in(self):
        token = self.stranger().post(f"{self.api}/register", json=self.account()).json()["access_token"]
        self.headers["Authorization"] = f"Bearer {token}"

    def register(self):
        account = self.account()
        self.sql("DELETE FROM stream_positions WHERE stream_name = 'device_lists_stream'")
        return lambda: self.stranger().post(f"{self.api}/register", json=account).ok

    def room(self):
        return lambda: self.post(f"{self.api}/createRoom", json={"name": unique()}).ok

    def first_room(self):
        self.log_in()
        return self.room()

    def new_room(self):
        room = self.post(f"{self.api}/createRoom", json={"name": unique()}).json()["room_id"]
        return f"{self.api}/rooms/{room}"

    def event(self, method, path, **content):
        time.sleep(1)  # the preparation's background work must not count
        return lambda: self.request(method, path, json=content).ok

    def rename(self):
        return self.event("PUT", f"{self.new_room()}/state/m.room.name", name="Heron watchers")

    def leave(self):
        return self.event("POST", f"{self.new_room()}/leave", reason="Moving away")

    def rename_and_leave(self):
        room = self.new_room()
        rename = self.event("PUT", f"{room}/state/m.room.name", name="Heron watchers")
        return rename, self.event("POST", f"{room}/leave", reason="Moving away")

    def message(self):
        return self.event("PUT", f"{self.new_room()}/send/m.room.message/1", msgtype="m.text", body="Herons")

    def redact(self):
        room = self.new_room()
        sent = self.put(f"{room}/send/m.room.message/1", json={"msgtype": "m.text", "body": "Herons"}).json()
        return self.event("PUT", f"{room}/redact/{sent['event_id']}/2", reason="Wrong")


class IHateMoney(Client):
    queries = counts("project", "person", "person_version", "bill", "bill_version") | {
        "shares of nobody": "count(*) FROM billowers WHERE person_id NOT IN (SELECT id FROM person)"
    }

    def log_in(self):
        self.form("/create", id="herons", name="Herons", password=PASSWORD, contact_email="ada@example.com")()
        self.member()()

    def submit(self, action, **fields):
        return self.click("/herons/members/add", f"/herons/{action}", **fields)

    def project(self):
        return self.click("/create", id=unique(), name="B", password=PASSWORD, contact_email="a@example.com")

    def member(self):
        return self.submit("members/add", name=unique(), weight=1)

    def bill(self, action="add", amount=120):
        return self.submit(
            action, what="Binoculars", amount=amount, date="2025-05-01", payer=1, bill_type="Expense",
            payed_for=[1, self.newest("person")], original_currency="XXX",
        )  # fmt: skip

    def bill_and_removal(self):
        self.member()()
        return self.bill(), self.submit(f"members/{self.newest('person')}/delete")

    def deactivate(self):
        bill, removal = self.bill_and_removal()
        bill()
        return removal

    def reactivate(self):
        self.deactivate()()
        return self.submit(f"members/{self.newest('person')}/reactivate")

    def delete_bill(self):
        self.member()()
        self.bill()()
        return self.submit(f"delete/{self.newest('bill')}")

    def edit_and_delete(self):
        delete = self.delete_bill()
        return self.bill(f"edit/{self.newest('bill')}", 140), delete


class Parse(Client):
    queries = {
        "users": 'count(*) FROM "_User"',
        "sessions": 'count(*) FROM "_Session"',
        "sightings": 'count(*) FROM "Sighting"',
        "witnesses": 'count(*) FROM "_Join:witnesses:Sighting"',
    }

    def log_in(self):
        self.headers["X-Parse-Application-Id"] = "birds"
        eventually(lambda: self.get("/parse/health").ok)
        self.user = self.post("/parse/users", json={"username": "ada", "password": PASSWORD}).json()

    def sign_up(self):
        account = {"username": unique(), "password": PASSWORD}
        return lambda: self.post("/parse/users", json=account).ok

    def sighting(self):
        witness = {"__type": "Pointer", "className": "_User", "objectId": self.user["objectId"]}
        fields = {"witnesses": {"__op": "AddRelation", "objects": [witness]}}
        login = {"X-Parse-Session-Token": self.user["sessionToken"]}
        return lambda: self.post("/parse/classes/Sighting", json=fields, headers=login).ok


class Helpdesk(Client):
    queries = {
        "tickets": "count(*) FROM helpdesk_ticket",
        "resolved": "count(*) FROM helpdesk_ticket WHERE status = 3",
        "closed": "count(*) FROM helpdesk_ticket WHERE status = 4",
        "follow-ups": "count(*) FROM helpdesk_followup",
        "changes": "count(*) FROM helpdesk_ticketchange",
    }
    fields = {"queue": 1, "title": "The hide leaks", "priority": 3, "submitter_email": "ada@example.com"}

    def log_in(self):
        self.customer = self.stranger()
        self.customer.form("/login/", username="ada", password=SEEDED)()
        self.form("/login/", username="grace", password=SEEDED)()

    def ticket(self):
        return self.customer.click("/tickets/submit/", body="Above the door", **self.fields)

    def change(self, action, **fields):
        page = f"/tickets/{self.newest('helpdesk_ticket')}/"
        return self.click(page, f"{page}{action}/", **self.fields, **fields)

    def resolve(self):
        self.ticket()()
        return self.change("update", new_status=3, comment="We have replaced the felt", public=1)

    def edit_and_resolve(self):
        resolve = self.resolve()
        return self.change("edit", description="Above the window", secret_key=unique()), resolve

    def edit_and_delete(self):
        edit, _ = self.edit_and_resolve()
        return edit, self.change("delete")

    def accept_and_delete(self):
        return self.accept(), self.change("delete")

    def delete_and_resolve(self):
        resolve = self.resolve()
        return self.change("delete"), resolve

    def accept(self):
        self.resolve()()
        link = f"/view/?ticket=repairs-{self.newest('helpdesk_ticket')}&email=ada@example.com&close"
        return lambda: self.customer.get(link, allow_redirects=False).is_redirect


class Kinto(Client):
    queries = {
        "records": "count(*) FROM objects WHERE resource_name = 'record' AND NOT deleted",
        "confirmed": "count(*) FROM objects WHERE data->>'status' = 'confirmed'",
    }

    def log_in(self):
        self.put("/v1/accounts/ada", json={"data": {"password": PASSWORD}})
        self.auth = "ada", PASSWORD
        self.put("/v1/buckets/birds")
        self.put("/v1/buckets/birds/collections/sightings")

    def record(self):
        path = f"/v1/buckets/birds/collections/sightings/records/{unique()}"
        self.put(path, json={"data": {"count": 2}})
        return path

    def edit(self, record, **data):
        return lambda: self.patch(record, json={"data": data}).ok

    def two_edits(self):
        record = self.record()
        return self.edit(record, count=3), self.edit(record, status="confirmed")

    def edit_and_delete(self):
        record = self.record()
        return self.edit(record, status="confirmed"), lambda: self.delete(record).ok


CLIENTS = {client.__name__.lower(): client for client in Client.__subclasses__()}
