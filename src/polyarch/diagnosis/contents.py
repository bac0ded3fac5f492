"""What a store holds."""

from polyarch.own_systems.products.product import Contents

__all__ = ["Contents"]
