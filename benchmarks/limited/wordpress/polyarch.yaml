setup:
  - POST /wp-admin/install.php?step=2 weblog_title=Notes&user_name=ada&admin_password=example&admin_password2=example&admin_email=ada@example.com
visits:
  read: [GET /, "GET /?p=1"]
