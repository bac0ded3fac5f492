"""Uses an application that nobody has shown, and leaves a short journey with one write of each kind.

The explorer knows no application and no framework.  It has what a crawler lacks: changed rows tell it whether
a request has worked, and it can rewind.  Whatever it does not want in the journey, it takes back.  So the
copy is always in the state that the journey so far produces, and a replay meets the same ids.

``explorer`` divides the time.  ``trail`` sends requests and takes them back.  ``entrance`` gets past the
installer and the login.  ``site`` follows the links of ``pages``, and ``submitting`` sends their ``forms``
with ordinary ``values``.  ``api`` works from an OpenAPI document.  ``hints`` has the English words that
decide what is tried first."""
