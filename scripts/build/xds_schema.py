"""Writes Sources/Libraries/Management/EnvoyAPI/Messages/V3: the field numbers of Envoy's API, from the descriptors of the package xds-protos.

usage: make xds-schema

It takes the messages that the target names as `V3.Name`, those of their fields and enumeration values whose names the target has
after a dot, and the types of those fields. Only the named messages can be packed, so only they get a type name.
"""

import importlib
import pathlib
import re

from google.protobuf import descriptor_pool, empty_pb2
from google.protobuf.descriptor import FieldDescriptor

TARGET = pathlib.Path(__file__).parents[2] / "Sources/Libraries/Management/EnvoyAPI"
OUTPUT = TARGET / "Messages/V3"
MODULES = """
config.bootstrap.v3.bootstrap config.trace.v3.opentelemetry config.trace.v3.zipkin service.discovery.v3.discovery
service.status.v3.csds service.accesslog.v3.als extensions.access_loggers.grpc.v3.als extensions.access_loggers.stream.v3.stream
extensions.bootstrap.internal_listener.v3.internal_listener extensions.upstreams.http.v3.http_protocol_options
extensions.retry.host.previous_hosts.v3.previous_hosts extensions.filters.http.jwt_authn.v3.config
extensions.filters.http.local_ratelimit.v3.local_rate_limit extensions.transport_sockets.proxy_protocol.v3.upstream_proxy_protocol
""".split() + [f"extensions.{kind}.{name}.v3.{name}" for kind, names in {
    "filters.http": "cors ext_authz fault grpc_web header_mutation rbac router",
    "filters.network": "echo http_connection_manager rbac tcp_proxy",
    "resource_monitors": "downstream_connections",
    "filters.listener": "original_dst proxy_protocol tls_inspector",
    "transport_sockets": "internal_upstream raw_buffer tls",
}.items() for name in names.split()]
MANAGER = "envoy.extensions.filters.network.http_connection_manager.v3.HttpConnectionManager"
# Where the last part of a name does not tell which message is meant.
NAMES = {
    "AnyMessage": "google.protobuf.Any",
    "Struct": "google.protobuf.Struct",
    "Value": "google.protobuf.Value",
    "AuthorizationHttpService": "envoy.extensions.filters.http.ext_authz.v3.HttpService",
    "ClusterWeight": "envoy.config.route.v3.WeightedCluster.ClusterWeight",
    "CorsPolicy": "envoy.extensions.filters.http.cors.v3.CorsPolicy",
    "Filter": "envoy.config.listener.v3.Filter",
    "FilterConfig": "envoy.config.route.v3.FilterConfig",
    "HashPolicy": "envoy.config.route.v3.RouteAction.HashPolicy",
    "HeaderMutation": "envoy.config.common.mutation_rules.v3.HeaderMutation",
    "HeaderMutationFilter": "envoy.extensions.filters.http.header_mutation.v3.HeaderMutation",
    "HttpProtocolOptions": "envoy.extensions.upstreams.http.v3.HttpProtocolOptions",
    "NetworkRBACFilter": "envoy.extensions.filters.network.rbac.v3.RBAC",
    "PathSegment": "envoy.type.matcher.v3.MetadataMatcher.PathSegment",
    "Policy": "envoy.config.rbac.v3.Policy",
    "RBAC": "envoy.config.rbac.v3.RBAC",
    "RBACFilter": "envoy.extensions.filters.http.rbac.v3.RBAC",
    "RetryPolicy": "envoy.config.route.v3.RetryPolicy",
    "RouteUpgradeConfig": "envoy.config.route.v3.RouteAction.UpgradeConfig",
    "TcpClusterWeight": "envoy.extensions.filters.network.tcp_proxy.v3.TcpProxy.WeightedCluster.ClusterWeight",
    "Tracing": f"{MANAGER}.Tracing",
    "UpgradeConfig": f"{MANAGER}.UpgradeConfig",
}
SCALARS = {FieldDescriptor.TYPE_STRING: "String", FieldDescriptor.TYPE_BOOL: "Bool", FieldDescriptor.TYPE_DOUBLE: "Double",
           FieldDescriptor.TYPE_BYTES: "ArraySlice<UInt8>", FieldDescriptor.TYPE_UINT32: "Int", FieldDescriptor.TYPE_UINT64: "Int",
           FieldDescriptor.TYPE_INT32: "Int", FieldDescriptor.TYPE_INT64: "Int"}
KEYWORDS = {"self", "init", "protocol", "default", "operator"}
# A file for each, by the first that a package's name has.
AREAS = {"route": "Routes", "filters.http": "HTTPFilters", "extensions": "Extensions", "config.core": "Core", "config": "Config", "": "Other"}


def camel_case(name):
    first, *rest = name.lower().split("_")
    return first + "".join(part[:1].upper() + part[1:] for part in rest)


def envoy_messages():
    files = [importlib.import_module(f"envoy.{name}_pb2").DESCRIPTOR for name in MODULES]
    for file in files:
        files += [other for other in file.dependencies if other not in files]
    messages = [message for file in files for message in file.message_types_by_name.values()]
    for message in messages:
        messages += message.nested_types
    return [message for message in messages if message.full_name.startswith("envoy.")]


class Schema:
    def __init__(self, code):
        self.words = set(re.findall(r"\.(\w+)", code)) - KEYWORDS
        self.names = {}
        messages = envoy_messages()
        for name in sorted(set(re.findall(r"\bV3\.(\w+)", code)) - {"Schemas"}):
            named = [message for message in messages if message.name == name]
            outermost = [message for message in named if not message.containing_type] or named
            found = [NAMES[name]] if name in NAMES else [message.full_name for message in outermost]
            if len(found) != 1:
                raise SystemExit(f"V3.{name} may be {found}: add it to NAMES, or its file to MODULES")
            self.names[descriptor_pool.Default().FindMessageTypeByName(found[0])] = name
        self.aliases = sorted(self.names.values())
        self.pending = list(self.names)

    def name(self, kind):
        if kind not in self.names:
            parts = [part[0].upper() + camel_case(part)[1:] if part.islower() else part for part in kind.full_name.split(".") if part != "v3"]
            candidates = ("".join(parts[-count:]) for count in range(2 if kind.containing_type else 1, len(parts) + 1))
            self.names[kind] = next(name for name in candidates if name not in self.names.values())
            self.pending.append(kind)
        return f"V3.Schemas.{self.names[kind]}"

    def used_fields(self, message):
        return [field for field in message.fields if camel_case(field.name) in self.words]

    def is_opaque(self, message):
        """The target uses neither the name nor a field of the message, so it can only send an empty one."""
        return message.name != "Duration" and message not in self.names and not self.used_fields(message)

    def value_type(self, field):
        if field.message_type and self.is_opaque(field.message_type):
            return f"Message<{self.name(empty_pb2.Empty.DESCRIPTOR)}>"
        if field.message_type:
            return "Duration" if field.message_type.name == "Duration" else f"Message<{self.name(field.message_type)}>"
        return self.name(field.enum_type) if field.enum_type else SCALARS[field.type]

    def field(self, field):
        message, number = field.message_type, field.number
        if message and message.file.name == "google/protobuf/wrappers.proto":
            kind, number = self.value_type(message.fields[0]) + "?", f".init(wrapped: {number})"
        elif message and message.GetOptions().map_entry:
            kind = f"[String: {self.value_type(message.fields[1])}]"
        else:
            kind = self.value_type(field)
            kind = f"[{kind}]" if field.is_repeated else "Duration?" if kind == "Duration" else kind
        return f"var {camel_case(field.name)}: Field<{kind.replace('V3.Schemas.', '')}> {{ {number} }}"

    def declaration(self, kind):
        if hasattr(kind, "values"):
            protocol, lines = "EnumValue", ["let number: Int"]
            lines += [f"static var {camel_case(value.name)}: Self {{ Self(number: {value.number}) }}"
                      for value in kind.values if camel_case(value.name) in self.words]
        else:
            protocols = ["ExtensionSchema"] if {"name", "typed_config"} <= set(kind.fields_by_name) else []
            lines = [self.field(field) for field in self.used_fields(kind)]
            if self.names[kind] in self.aliases:
                protocols.append("NamedSchema")
                lines.insert(0, f'static let typeName = "{kind.full_name}"')
            protocol = ", ".join(protocols) or "MessageSchema"
        return f"  struct {self.names[kind]}: {protocol} {{\n" + "".join(f"    {line}\n" for line in lines) + "  }\n"


def main():
    code = "".join(path.read_text() for path in TARGET.rglob("*.swift") if path.parent != OUTPUT)
    schema = Schema(re.sub(r'"[\w./]+"|(?<!:)//.*', "", code))
    areas = {}
    for kind in schema.pending:
        area = next(name for word, name in AREAS.items() if word in kind.file.package)
        areas.setdefault(area, []).append(schema.declaration(kind))
    OUTPUT.mkdir(exist_ok=True)
    head = "// Generated by `make xds-schema`.\n\n"
    aliases = "".join(f"  typealias {name} = Message<Schemas.{name}>\n" for name in schema.aliases)
    (OUTPUT / "V3.swift").write_text(f"{head}/// Messages of version 3 of Envoy's API.\nenum V3 {{\n  enum Schemas {{}}\n\n{aliases}}}\n")
    for area, declarations in areas.items():
        (OUTPUT / f"V3+{area}.swift").write_text(f"{head}extension V3.Schemas {{\n{''.join(sorted(declarations))}}}\n")


if __name__ == "__main__":
    main()
