"""HTTP clients for ``reproduce.py``.  Each method that is named after a request prepares it, and returns a
function that sends it and says whether it succeeded.  ``queries`` holds what is read from the database."""

import re
import time

import requests
from users import PASSWORD


def unique():
    return f"herons{time.time_ns()}"


def counts(*tables):
    return {table: f"count(*) FROM {table}" for table in tables}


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
    def __init__(self, port):
        super().__init__()
        self.base, self.trust_env = f"http://localhost:{port}", False
        self.headers["Connection"] = "close"

    def request(self, method, url, **more):
        return super().request(method, self.base + url, timeout=120, **more)

    def form(self, page, action="", /, **fields):
        """A function that submits the page's form, with its CSRF token."""
        shown = self.get(page)
        token = dict(re.findall(r'name="(\w*csrf\w*)" value="(.*?)"', shown.text))
        return lambda: self.post(action or shown.request.path_url, token | fields)


class WordPress(Client):
    queries = {
        "published": "count(*) FROM wp_posts WHERE post_status = 'publish'",
        "slugs": "count(DISTINCT post_name) FROM wp_posts WHERE post_status = 'publish'",
        "revisions": "count(*) FROM wp_posts WHERE post_type = 'revision'",
        "automatic drafts": "count(*) FROM wp_posts WHERE post_status = 'auto-draft'",
        "comments": "count(*) FROM wp_comments",
        "counted": "count FROM wp_term_taxonomy WHERE term_id = 1",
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


class Gitea(Client):
    queries = counts("repository", "issue", "action") | {
        "without files": "count(*) FROM repository WHERE git_size = 0"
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

    def issue(self):
        self.repository(name := unique())()
        send = self.form(f"/ada/{name}/issues/new", title="Count the nests")
        return lambda: send().ok


class Oscar(Client):
    queries = {
        "orders": "count(*) FROM order_order",
        "addresses": "count(*) FROM order_shippingaddress",
        "session": "session_data FROM django_session",
    }

    def log_in(self):
        self.form("/accounts/register/", email="ada@example.com", password1=PASSWORD, password2=PASSWORD)()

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
    }

    def log_in(self):
        self.form("/admin/", username="ada", password="Seeded-in-setup-7")()

    def publish(self):
        fields = {"comments-TOTAL_FORMS": 0, "comments-INITIAL_FORMS": 0, "action-publish": "yes"}
        send = self.form("/admin/pages/3/add_subpage/", title="Herons", slug=unique(), **fields)
        return lambda: "/add/" not in send().url


class Synapse(Client):
    queries = counts("rooms", "state_groups", "event_json", "room_memberships")

    def log_in(self):
        account = {"username": "ada", "password": PASSWORD, "auth": {"type": "m.login.dummy"}}
        token = self.post("/_matrix/client/v3/register", json=account).json()["access_token"]
        self.headers["Authorization"] = f"Bearer {token}"

    def room(self):
        return lambda: self.post("/_matrix/client/v3/createRoom", json={"name": unique()}).ok


CLIENTS = {client.__name__.lower(): client for client in Client.__subclasses__()}
