"""The addresses of a gateway and of the proxy in between."""

from __future__ import annotations

import base64
import ipaddress
import os
import re
import unicodedata
from typing import TYPE_CHECKING, NamedTuple, Union
from urllib.parse import quote, unquote, urlsplit

from ._usertext import clean

if TYPE_CHECKING:
    import ssl

Verify = Union[bool, str, "os.PathLike[str]", "ssl.SSLContext"]  # The certificates to trust at an address.

_PORTS = {"http": 80, "https": 443, "socks5": 1080, "socks5h": 1080}


class Address(NamedTuple):
    scheme: str
    host: str
    port: int
    path: str
    user: str
    password: str

    @property
    def host_and_port(self) -> str:
        return f"[{self.host}]:{self.port}" if ":" in self.host else f"{self.host}:{self.port}"

    @property
    def authority(self) -> str:
        return self.host_and_port.removesuffix(f":{_PORTS[self.scheme]}")

    @property
    def url(self) -> str:
        return f"{self.scheme}://{self.authority}{self.path}"

    def credentials(self, header: str) -> dict[str, str]:
        """Returns that header with the user and the password of the URL, if it has any."""
        if not self.user and not self.password:
            return {}
        return {header: "Basic " + base64.b64encode(f"{self.user}:{self.password}".encode()).decode()}


def parse_gateway(url: str) -> Address:
    url = clean(url)
    address = _parse(url, "gateway")
    if address.scheme not in ("http", "https") or not address.host or "?" in url or "#" in url:
        shown = re.sub(r"[^/]*@", "", url)  # Without the password.
        raise ValueError(f"want the URL of a gateway, like http://127.0.0.1:8080, not {shown!r}")
    return address


def _parse(url: str, what: str) -> Address:
    try:
        parts = urlsplit(url if "://" in url else "http://" + url)
        host, port = parts.hostname or "", parts.port or _PORTS.get(parts.scheme, 0)
        host = _ascii_name(host)
        if not url.isprintable() or not re.fullmatch(r"[-\w.:%~]*", host):
            raise ValueError("it has characters that no URL has")
    except ValueError as error:
        raise ValueError(f"the URL of the {what} is invalid: {error}") from None
    path = quote(parts.path, safe="/%!$&'()*+,;=:@").rstrip("/")
    return Address(parts.scheme, host, port, path, unquote(parts.username or ""), unquote(parts.password or ""))


def _ascii_name(host: str) -> str:
    """Returns a name as DNS has it. The codec idna follows the rules of 2003, by which straße is another host."""
    labels = unicodedata.normalize("NFKC", host).replace("\u3002", ".").split(".")
    for i, label in enumerate(labels):
        if re.search("[ßς\u200c\u200d]", label):
            labels[i] = "xn--" + label.encode("punycode").decode()
    return ".".join(labels).encode("idna").decode()


def find_proxy(address: Address) -> Address | None:
    """Returns the proxy that the environment names. As for the commands, this host is never reached through one."""
    try:
        is_local = ipaddress.ip_address(address.host).is_loopback
    except ValueError:
        is_local = address.host == "localhost"
    if is_local:
        return None
    import urllib.request  # It takes long to load.

    proxies = urllib.request.getproxies()
    url = proxies.get(address.scheme) or proxies.get("all")
    exceptions = proxies.get("no", "").lower().replace(",", " ").split()
    if not url or any(_covers(entry, address) for entry in exceptions):
        return None
    if urllib.request.proxy_bypass(address.authority):  # macOS and Windows have exceptions in their settings, too.
        return None
    proxy = _parse(url.strip(), "proxy")
    if proxy.scheme not in _PORTS or not proxy.host:
        raise ValueError(f"want the URL of a proxy with http, https or socks5, not {proxy.scheme}://{proxy.host}")
    return proxy


def _covers(entry: str, address: Address) -> bool:
    """Reports whether an entry of $NO_PROXY covers address. urllib knows fewer forms than the commands do."""
    has_port = entry.count(":") == 1 or "]:" in entry
    name = (entry.removesuffix(f":{address.port}") if has_port else entry).removeprefix("[").removesuffix("]")
    try:
        return ipaddress.ip_address(address.host) in ipaddress.ip_network(name, strict=False)
    except ValueError:
        return name == "*" or f".{address.host}".endswith("." + name.lstrip("*."))
