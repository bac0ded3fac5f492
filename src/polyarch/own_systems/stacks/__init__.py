"""Asks the user's programs in Python, Node.js, Ruby, Java and Go at which lines they are waiting."""
