"""Redeems a coupon in MariaDB, over TLS.

POST /careless looks at the coupon and then marks it, so two requests can both get the credit.  POST /careful
does both in one statement.
"""

import ssl
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

import pymysql

# As MySQL's clients do by default, it accepts any certificate.  With a context, PyMySQL insists on TLS.
TLS = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
TLS.check_hostname, TLS.verify_mode = False, ssl.CERT_NONE


def careless(cursor):
    if not cursor.execute("SELECT 1 FROM coupons WHERE code = 'SPRING' AND NOT used"):
        return False
    cursor.execute("UPDATE coupons SET used = true WHERE code = 'SPRING'")
    return True


def careful(cursor):
    return cursor.execute("UPDATE coupons SET used = true WHERE code = 'AUTUMN' AND NOT used")


class Handler(BaseHTTPRequestHandler):
    def do_POST(self):
        claim = careful if self.path == "/careful" else careless
        with pymysql.connect(host="db", user="root", password="secret", database="shop", ssl=TLS) as db:
            cursor = db.cursor()
            if is_claimed := claim(cursor):
                cursor.execute("INSERT INTO credits (amount) VALUES (5)")
            db.commit()
        self.answer(201 if is_claimed else 409)

    def do_GET(self):
        self.answer(200)

    def answer(self, status):
        self.send_response(status)
        self.send_header("content-length", "0")
        self.end_headers()


ThreadingHTTPServer(("", 8000), Handler).serve_forever()
