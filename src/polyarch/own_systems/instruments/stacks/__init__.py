"""Asks the user's programs in Python, Node.js, Ruby, Java and Go at which lines they are waiting.

PHP is not asked: its signal handlers run only after the call has returned, and then see the next line."""
