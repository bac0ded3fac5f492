setup:
  - {service: web, command: django-admin migrate --pythonpath .}
  - service: web
    command: >-
      DJANGO_SUPERUSER_PASSWORD=Seeded-in-setup-7
      django-admin createsuperuser --pythonpath . --no-input --username ada --email ada@example.com
