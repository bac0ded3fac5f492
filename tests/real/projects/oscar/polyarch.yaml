setup:
  - {service: web, command: django-admin migrate}
  - service: web
    command:
      - django-admin
      - shell
      - --command
      - |
        Country.objects.create(iso_3166_1_a2="GB", printable_name="United Kingdom", is_shipping_country=True)
        book = Product.objects.create(title="Field guide", product_class=ProductClass.objects.create(name="Book"))
        book.stockrecords.create(partner=Partner.objects.create(name="Press"), price=12, num_in_stock=100000)
