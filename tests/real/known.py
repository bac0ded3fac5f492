"""The findings of ``make real`` that ``reproduce.py`` shows without Polyarch.  Harm is model-labelled."""

import re
from dataclasses import dataclass


@dataclass
class Case:
    kind: str
    request: str
    """A method of the application's class in ``clients.py``."""
    fault: str
    """mute loses the reply, partition loses the statement, and race holds it for a second request.
    reset is like mute, but resets the connection: after an orderly close, Gitea's driver tries again."""
    call: str
    """Polyarch's name for the statement."""
    wire: list[str]
    """Patterns for what one connection sends to the database, in order.  The fault hits the last."""
    evidence: str
    """What Polyarch's finding must say."""
    differs: dict[str, tuple]
    """Each observation without the fault, and with it.  The answers are successes unless they are listed."""
    harm: str = ""
    """What users would notice, if anything."""
    same_visit: bool = True
    """Whether the second request of a race repeats the first."""
    other: str = ""
    """The second request of a race, if it is of another kind.  Each observation then has three values:
    in order, in reverse order, and overlapping."""

    def matches(self, finding):
        """Another call, or another fault, may show the same damage first."""
        if self.other:
            orders = (finding.request, finding.other), (finding.other, finding.request)
            is_same = any(names(self.call, first) and names(self.other, second) for first, second in orders)
        else:
            is_same = names(self.call, finding.request)
        return is_same and finding.kind == self.kind and self.evidence in finding.evidence


def names(call, request):
    """Whether the call belongs to this request."""
    method_and_path = re.split("&|: ", call)[0]
    route = ".*".join(map(re.escape, re.split(r"\{\w+\}", method_and_path)))
    return bool(re.fullmatch(rf"{route}( \(\d+\))?", request))


FAILS = {"answers": ("ok", "error")}
BOTH_SUCCEED = {"answers": ("error ok", "ok ok")}
CRASHES = {"answers": ("error ok", "error ok"), "server errors": (0, 1)}
EXECUTE = "^B"  # Gitea prepares a statement first, and binds its values in a second round trip
CREATE = "POST /index.php?rest_route=/wp/v2/posts&_locale=user: web>db "
SAVE = "POST /index.php?rest_route=/wp/v2/posts/{post_id}&_locale=user: web>db "
PREFERENCE = "POST /index.php?rest_route=/wp/v2/users/me"
COMMENT = "POST /wp-comments-post.php: web>db "
REPOSITORY = "POST /repo/create: web>db "
ISSUE = "POST /ada/herons{unique}/issues/new: web>db "
CLOSE = "POST /ada/herons/issues/1/comments: web>db "
SIGN_UP = "POST /user/sign_up: web>db "
ORDER = "POST /checkout/preview/: web>db "
PAGE = "POST /admin/pages/add/home/homepage/{homepage_id}/: web>db "
TICKET, TICKET_WIRE = ": web>db UPDATE helpdesk_ticket", ['UPDATE "helpdesk_ticket"']
UNPUBLISH = "POST /admin/pages/4/unpublish/: web>db "
RECORD = "/v1/buckets/birds/collections/sightings/records/{id}"
ROOM = "POST /_matrix/client/v3/createRoom: web>db "
REGISTER = "POST /_matrix/client/v3/register: web>db "
IN_ROOM = "/_matrix/client/v3/rooms/{room}"
LEAVE = f"POST {IN_ROOM}/leave: web>db "
RENAME = f"PUT {IN_ROOM}/state/m.room.name: web>db "

KNOWN = {
    "wordpress": [
        *(
            Case(
                "twice", request, "mute", call + "INSERT INTO wp_posts", ["INSERT INTO `wp_posts`"],
                "wp_posts gains 2 rows", {rows: (1, 2)}, harm,
            )
            for request, call, rows, harm in (
                ("create", CREATE, "published", "the post is published twice"),
                ("save", SAVE, "revisions", ""),
                ("open_editor", "GET /wp-admin/post-new.php: web>db ", "automatic drafts", ""),
            )
        ),
        Case(
            "twice", "save", "mute", SAVE + "INSERT INTO wp_postmeta",
            ["INSERT INTO `wp_postmeta`.*_encloseme"], "wp_postmeta gains", {"enclosure notes": (1, 2)},
        ),
        Case(
            "twice", "comment", "mute", COMMENT + "INSERT INTO wp_comments", ["INSERT INTO `wp_comments`"],
            "wp_comments gains 2 rows", {"comments": (1, 2)}, "the comment appears twice",
        ),
        Case(
            "race", "comment", "race", COMMENT + "INSERT INTO wp_comments", ["INSERT INTO `wp_comments`"],
            "wp_comments gains 2 rows", {"answers": ("error ok", "ok ok"), "comments": (1, 2)},
            "the comment appears twice",
        ),
        Case(
            "race", "create", "race", CREATE + "INSERT INTO wp_posts", ["INSERT INTO `wp_posts`"],
            "the same wp_posts.post_name", {"published": (2, 2), "slugs": (2, 1)}, "two posts have one slug",
        ),
        *(
            Case(
                "race", request, "race", call + "UPDATE wp_term_taxonomy #2",
                2 * ["UPDATE `wp_term_taxonomy`"],
                "wp_term_taxonomy.count rises by 1", {"published": (2, 2), "counted": (2, 1)},
                "the category's count is wrong until its next post", same_visit=False,
            )
            for request, call in (("create", CREATE), ("save", SAVE))
        ),
        *(
            Case(
                kind, request, fault, f"{name}: web>db INSERT INTO {table}", [f"INSERT INTO `{table}`"],
                f"{table} gains", {rows: (1, 2)} | (answers if kind == "race" else {}),
            )
            for request, name, table, rows, answers in (
                ("first_login", "POST /wp-login.php", "wp_usermeta", "session lists", {}),
                ("first_dashboard", "GET /wp-admin/", "wp_posts", "automatic drafts", {}),
                ("first_themes", "GET /index.php?rest_route=/wp/v2/themes", "wp_posts", "styles", {}),
                ("first_preference", PREFERENCE, "wp_usermeta", "preferences", {}),
                ("trash", "GET /wp-admin/post.php?post={id}", "wp_postmeta", "trash notes", BOTH_SUCCEED),
            )
            for kind, fault in (("twice", "mute"), ("race", "race"))
        ),
        Case(
            "race", "later_preference", "race", PREFERENCE + ": web>db UPDATE wp_users",
            ["UPDATE `wp_users`"], "gets 500", CRASHES | {"answers": ("ok ok", "error ok")},
        ),
    ],
    "gitea": [
        Case(
            "race", "sign_up", "race", SIGN_UP + "DELETE FROM user_redirect",
            ['DELETE FROM "user_redirect"'], "gets 500", CRASHES | {"users": (1, 1)},
        ),
        Case(
            "race", "repository", "race", REPOSITORY + "INSERT INTO repository", ['INSERT INTO "repository"'],
            "gets 500", CRASHES | {"repository": (1, 1)},
        ),
        Case(
            "lost", "close_issue", "partition", CLOSE + "UPDATE issue",
            ['UPDATE "issue"', EXECUTE], "", {"closed": (1, 0), "comment": (1, 0)},
            "the issue stays open, and no error is shown",
        ),
        *(
            Case(
                "partial", request, fault, call + "INSERT INTO action", ['INSERT INTO "action"', EXECUTE],
                "action gains no row", {request: (1, 1), "action": (1, 0)},
                "the activity feed lacks an entry",
            )
            for request, call in (("repository", REPOSITORY), ("issue", ISSUE))
            for fault in ("mute", "partition")
        ),
        Case(
            "partial", "issue", "mute", ISSUE + "COMMIT of INSERT INTO issue_user",
            ['INSERT INTO "issue_user"', "COMMIT"], "action gains no row",
            {**FAILS, "issue": (1, 1), "action": (1, 0)}, "the activity feed lacks an entry",
        ),
        Case(
            "partial", "repository", "mute", REPOSITORY + "COMMIT of UPDATE repository",
            ['UPDATE "?repository', "COMMIT"], "action gains no row",
            {**FAILS, "repository": (1, 1), "without files": (0, 1), "action": (1, 0)},
            "a repository is listed that has no Git data",
        ),
        Case(
            "partial", "close_issue", "mute", CLOSE + "COMMIT of UPDATE issue", ['UPDATE "issue"', "COMMIT"],
            "action gains no row", {"closed": (1, 1), "action": (1, 0)}, "the activity feed lacks an entry",
        ),
        Case(
            "race", "rename_issue", "race", "POST /ada/herons/issues/1/title: web>db UPDATE issue",
            ['UPDATE "issue"'], "comment gains 2 rows", {"comment": (1, 2)},
        ),
        Case(
            "race", "delete_issue", "race", "POST /ada/herons/issues/1/delete: web>db DELETE FROM issue",
            ['DELETE FROM "issue"'], "issues falls by 2", BOTH_SUCCEED | {"negative counts": (0, 1)},
            "the repository counts one issue too few",
        ),
        Case(
            "race", "delete_and_close", "race", "POST /ada/herons/issues/1/delete: web>db DELETE FROM issue",
            ['DELETE FROM "issue"'], "num_closed_issues rises by 1",
            {"answers": ("error ok", "ok ok", "ok ok"), "counted as closed": (0, 0, 1)},
            "the repository counts a closed issue that is gone", other="POST /ada/herons/issues/1/comments",
        ),
        Case(
            "race", "rename_and_delete", "race", "POST /ada/herons/issues/1/title: web>db UPDATE issue",
            ['UPDATE "issue"'], "comment gains 1 row",
            {"answers": ("ok ok", "error ok", "ok ok"), "issue": (-1, -1, -1), "comment": (0, 0, 1)},
            other="POST /ada/herons/issues/1/delete",
        ),
        Case(
            "partial", "first_sign_up", "mute", SIGN_UP + "COMMIT of INSERT INTO email_address",
            ['INSERT INTO "email_address"', "COMMIT"], "user.is_admin",
            FAILS | {"users": (1, 1), "administrators": (1, 0)}, "the site has no administrator",
        ),
        Case(
            "partial", "sign_up_with_retry", "reset", SIGN_UP + "UPDATE user #2",
            ['UPDATE "user" SET "language"', EXECUTE], "tries again",
            FAILS | {"users": (1, 1), "administrators": (1, 1)},
        ),
    ],
    "oscar": [
        Case(
            "race", "register", "race", "POST /accounts/register/: web>db INSERT INTO auth_user",
            ['INSERT INTO "auth_user"'], "both succeed", BOTH_SUCCEED | {"users": (1, 2), "active": (1, 1)},
        ),
        Case(
            "race", "first_page", "race", "GET /accounts/profile/: web>db INSERT INTO basket_basket",
            ['INSERT INTO "basket_basket"'], "basket_basket gains 2 rows", {"baskets": (1, 2)},
        ),
        Case(
            "partial", "order", "mute", ORDER + "COMMIT of INSERT INTO communication_email",
            ['INSERT INTO "communication_email"', "COMMIT"], "django_session.session_data does not change",
            {**FAILS, "orders": (1, 1), "session": ("changed", "same")},
        ),
        Case(
            "race", "order", "race", ORDER + "UPDATE basket_basket", ['UPDATE "basket_basket"'],
            "order_shippingaddress gains 2 rows",
            {"answers": ("error ok", "error ok"), "orders": (1, 1), "addresses": (1, 2),
             "next visit": ("ok", "error")},
            "the customer cannot place the next order",
        ),
    ],
    "wagtail": [
        Case(
            "race", "edit_and_unpublish", "race", "POST /admin/pages/4/edit/: web>db UPDATE wagtailcore_page",
            ['UPDATE "wagtailcore_page"'], "wagtailcore_pagelogentry.label",
            {"unpublished under the old title": (0, 1, 1), "revisions of live pages": (1, 0, 1)},
            other="POST /admin/pages/4/unpublish/",
        ),
        Case(
            "race", "edit_and_delete", "race", "POST /admin/pages/4/edit/: web>db UPDATE wagtailcore_page",
            ['UPDATE "wagtailcore_page"'], "wagtailcore_revision gains 1 row",
            {"answers": ("ok ok", "error ok", "ok ok"), "deleted under the old title": (0, 1, 1),
             "pages": (-1, -1, -1), "revisions": (-1, -1, 0)},
            other="POST /admin/pages/4/delete/",
        ),
        Case(
            "race", "edit", "race", "POST /admin/pages/4/edit/: web>db UPDATE wagtailcore_pagesubscription",
            ['UPDATE "wagtailcore_pagesubscription"'], "draft_title", {"title pairs": (2, 1)},
        ),
        Case(
            "race", "publish", "race", PAGE + "UPDATE wagtailcore_page", ['UPDATE "wagtailcore_page"'],
            "gets 500", CRASHES | {"pages": (1, 1)},
        ),
        Case(
            "race", "unpublish", "race", UNPUBLISH + "UPDATE wagtailcore_page", ['UPDATE "wagtailcore_page"'],
            "wagtailcore_pagelogentry gains 2 rows", {"log entries": (1, 2)},
        ),
        Case(
            "partial", "unpublish", "mute", UNPUBLISH + "COMMIT of UPDATE wagtailsearch_indexentry",
            ['UPDATE "wagtailsearch_indexentry"', "COMMIT"], "wagtailcore_pagelogentry gains no row",
            FAILS | {"live": (-1, -1), "log entries": (1, 0)}, "the audit log omits who unpublished the page",
        ),
        Case(
            "race", "unpublish_and_delete", "race", UNPUBLISH + "UPDATE wagtailcore_page",
            ['UPDATE "wagtailcore_page"'], "gets 500",
            {"answers": ("ok ok", "error ok", "error ok"), "server errors": (0, 0, 1)},
            other="POST /admin/pages/4/delete/",
        ),
        Case(
            "race", "delete_page", "race", "POST /admin/pages/4/delete/: web>db CLOSE", ["CLOSE "],
            "gets 500", CRASHES | {"pages": (-1, -1)},
        ),
        Case(
            "race", "delete_page", "race", "POST /admin/pages/4/delete/: web>db UPDATE wagtailcore_page",
            ['UPDATE "wagtailcore_page"'], "wagtailcore_pagelogentry gains 2 rows",
            BOTH_SUCCEED | {"log entries": (1, 2), "pages": (-1, -1), "children": (-1, -2)},
            "the parent counts one child too few",
        ),
        Case(
            "partial", "publish", "mute", PAGE + "COMMIT of INSERT INTO wagtailcore_pagelogentry",
            ['INSERT INTO "wagtailcore_pagelogentry"', "COMMIT"], "first_published_at is empty",
            {**FAILS, "live": (1, 1), "published": (1, 0), "revisions": (1, 0)},
            "the page is live despite the error, without a revision or a date",
        ),
    ],
    "synapse": [
        *(
            Case(
                "twice", "room", fault, ROOM + call, wire, "state_group",
                {"rooms": (1, 1), "state_groups": (8, 9)},
            )
            for fault, call, wire in (
                ("mute", "INSERT INTO rooms", ["INSERT INTO rooms"]),
                ("partition", "COMMIT of INSERT INTO rooms", ["INSERT INTO rooms", "COMMIT"]),
            )
        ),
        *(
            Case(
                "partial", "room", fault, ROOM + call, wire, "state_groups gains 1 row",
                {**FAILS, "rooms": (1, rooms), "state_groups": (8, 1), "event_json": (7, 0)},
            )
            for fault, call, wire, rooms in (
                ("mute", "COMMIT of INSERT INTO state_groups", ["INSERT INTO state_groups ", "COMMIT"], 0),
                ("partition", "INSERT INTO state_groups_state", ["INSERT INTO state_groups_state"], 1),
            )
        ),
        Case(
            "partial", "first_room", "mute", ROOM + "UPDATE access_tokens", ["UPDATE access_tokens"],
            "access_tokens.used", FAILS | {"used tokens": (1, 1), "rooms": (1, 0)},
        ),
        Case(
            "partial", "register", "mute",
            REGISTER + "COMMIT of INSERT INTO cache_invalidation_stream_by_instance",
            ["INSERT INTO profiles", "COMMIT"], "access_tokens gains no row",
            FAILS | {"profiles": (1, 1), "access_tokens": (1, 0)},
        ),
        Case(
            "partial", "register", "mute", REGISTER + "INSERT INTO stream_positions",
            ["(?s)INSERT INTO stream_positions.*device_lists_stream"], "stream_positions gains no row",
            {"access_tokens": (1, 1), "device positions": (1, 0)},
        ),
        Case(
            "race", "rename", "race", RENAME + "INSERT INTO state_groups", ["INSERT INTO state_groups "],
            "event_auth gains 6 rows", {"event_json": (1, 2), "event_auth": (3, 6)},
        ),
        *(
            Case(
                "partial", request, "mute", call + "COMMIT of INSERT INTO state_groups_state",
                ["INSERT INTO state_groups_state", "COMMIT"], "state_group_edges gains 1 row",
                FAILS | {"state_groups": (1, 1), "event_json": (1, 0)},
            )
            for request, call in (("rename", RENAME), ("leave", LEAVE))
        ),
        *(
            Case(
                "partial", request, "mute",
                f"PUT {IN_ROOM}/{path}: web>db COMMIT of UPDATE sliding_sync_joined_rooms",
                ["UPDATE sliding_sync_joined_rooms", "COMMIT"], "federation_stream_position",
                FAILS | {"event_json": (1, 1), "federation position": ("changed", "same")},
            )
            for request, path in (("message", "send/m.room.message/{id}"), ("redact", "redact/{event}/{id}"))
        ),
        Case(
            "partial", "message", "mute",
            f"PUT {IN_ROOM}/send/m.room.message/{{id}}: web>db COMMIT of UPDATE room_memberships",
            ["UPDATE room_memberships", "COMMIT"], "event_edges gains no row",
            FAILS | {"participants": (1, 1), "event_json": (1, 0)},
        ),
        Case(
            "race", "rename_and_leave", "race", RENAME + "INSERT INTO sliding_sync_joined_rooms",
            ["INSERT INTO sliding_sync_joined_rooms"], "event_forward_extremities gains 2 rows",
            {"answers": ("ok ok", "error ok", "ok ok"), "event_forward_extremities": (0, 0, 1)},
            other=LEAVE,
        ),
        Case(
            "partial", "leave", "mute", LEAVE + "INSERT INTO worker_read_write_locks",
            ["INSERT INTO worker_read_write_locks"], "worker_read_write_locks gains 1 row",
            FAILS | {"worker_read_write_locks": (0, 1), "room_memberships": (1, 0)},
        ),
        *(
            Case(
                "partial", request, "mute",
                f"PUT {IN_ROOM}/{path}: web>db INSERT INTO worker_read_write_locks",
                ["INSERT INTO worker_read_write_locks"], "worker_read_write_locks gains 1 row",
                FAILS | {"worker_read_write_locks": (0, 1), "event_json": (1, 0)},
            )
            for request, path in (
                ("message", "send/m.room.message/{id}"),
                ("rename", "state/m.room.name"),
                ("redact", "redact/{event}/{id}"),
            )
        ),
    ],
    "ihatemoney": [
        Case(
            "race", "member", "race", "POST /herons/members/add: web>SQLite INSERT INTO person", ["INSERT"],
            "person gains 2 rows", BOTH_SUCCEED | {"person": (1, 2)}, "the participant is listed twice",
        ),
        *(
            Case(
                "race", request, "race", f"POST /herons/{path}: web>SQLite INSERT INTO transaction",
                ["INSERT"], f"{history} gains 2 rows", {history: (1, 2)},
            )
            for request, path, history in (
                ("deactivate", "members/2/delete", "person_version"),
                ("reactivate", "members/2/reactivate", "person_version"),
                ("delete_bill", "delete/1", "bill_version"),
            )
        ),
        Case(
            "race", "project", "race", "POST /create: web>SQLite INSERT INTO project", ["INSERT"],
            "gets 500", CRASHES | {"project": (1, 1)},
        ),
        Case(
            "race", "edit_and_delete", "race", "POST /herons/edit/1: web>SQLite INSERT INTO transaction",
            ["INSERT"], "gets 500",
            {"answers": ("ok ok", "error ok", "error ok"), "server errors": (0, 0, 1)},
            other="POST /herons/delete/1",
        ),
        Case(
            "race", "bill_and_removal", "race", "POST /herons/add: web>SQLite INSERT INTO bill", ["INSERT"],
            "both succeed", {"answers": ("ok ok", "error ok", "ok ok"), "shares of nobody": (0, 0, 1)},
            "a bill is shared with a deleted participant", other="POST /herons/members/2/delete",
        ),
    ],
    "parse": [
        Case(
            "partial", "sign_up", "mute", "POST /parse/users: web>db INSERT INTO _User",
            ['INSERT INTO "_User"'], "_Session gains no row", FAILS | {"users": (1, 1), "sessions": (1, 0)},
        ),
        Case(
            "partial", "sighting", "mute", "POST /parse/classes/Sighting: web>db INSERT INTO Sighting",
            ['INSERT INTO "Sighting"'], "_Join:witnesses:Sighting gains no row",
            FAILS | {"sightings": (1, 1), "witnesses": (1, 0)}, "the object is saved without its relation",
        ),
    ],
    "helpdesk": [
        Case(
            "race", "accept_and_delete", "race", "GET /view/?ticket={id}" + TICKET, TICKET_WIRE,
            "", {"answers": ("ok ok", "error ok", "ok ok"), "tickets": (-1, -1, 0)},
            "a deleted ticket returns", other="POST /tickets/1/delete/",
        ),
        Case(
            "race", "resolve", "race", "POST /tickets/1/update/" + TICKET, TICKET_WIRE,
            "helpdesk_ticketchange gains 2 rows", {"follow-ups": (2, 2), "changes": (1, 2)},
        ),
        Case(
            "race", "accept", "race", "GET /view/?ticket={id}" + TICKET, TICKET_WIRE,
            "helpdesk_followup gains 2 rows", BOTH_SUCCEED | {"follow-ups": (1, 2)},
        ),
        Case(
            "race", "edit_and_resolve", "race", "POST /tickets/1/edit/" + TICKET, TICKET_WIRE,
            "", {"resolved": (1, 1, 0)}, "an edit reopens a resolved ticket",
            other="POST /tickets/1/update/",
        ),
        Case(
            "race", "edit_and_delete", "race", "POST /tickets/1/edit/" + TICKET, TICKET_WIRE,
            "", {"answers": ("ok ok", "error ok", "ok ok"), "tickets": (-1, -1, 0)},
            "a deleted ticket returns", other="POST /tickets/1/delete/",
        ),
        Case(
            "race", "delete_and_resolve", "race", "POST /tickets/1/delete/" + TICKET, TICKET_WIRE, "gets 500",
            {"answers": ("error ok", "ok ok", "error ok"), "server errors": (0, 0, 1)},
            other="POST /tickets/1/update/",
        ),
        Case(
            "partial", "ticket", "mute", "POST /tickets/submit/: web>db INSERT INTO helpdesk_ticket",
            ['INSERT INTO "helpdesk_ticket"'], "helpdesk_followup gains no row",
            FAILS | {"tickets": (1, 1), "follow-ups": (1, 0)}, "a ticket is opened, but nobody is told",
        ),
        Case(
            "partial", "resolve", "mute", "POST /tickets/1/update/" + TICKET, TICKET_WIRE,
            "helpdesk_followup gains no row", FAILS | {"resolved": (1, 1), "follow-ups": (1, 0)},
            "the ticket is resolved without the reply",
        ),
        Case(
            "partial", "accept", "mute", "GET /view/?ticket={id}" + TICKET, TICKET_WIRE,
            "helpdesk_followup gains no row", FAILS | {"closed": (1, 1), "follow-ups": (1, 0)},
        ),
    ],
    "kinto": [
        Case(
            "race", "two_edits", "race", f"PATCH {RECORD}: web>db INSERT INTO objects",
            ["INSERT INTO objects"], "", {"confirmed": (1, 1, 0)},
            "an edit undoes the edit of another field", other=f"PATCH {RECORD}",
        ),
        Case(
            "race", "edit_and_delete", "race", f"PATCH {RECORD}: web>db INSERT INTO objects",
            ["INSERT INTO objects"], "",
            {"answers": ("ok ok", "error ok", "ok ok"), "records": (-1, -1, 0)},
            "a deleted record returns", other=f"DELETE {RECORD}",
        ),
    ],
}  # fmt: skip
