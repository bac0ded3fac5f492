"""Makes a journey: by ``recording`` what people do, or by ``exploring`` the application."""
