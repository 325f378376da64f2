"""Lists the names that an earlier release offers and this version lacks, and fails if there are any.

Compares the protocol, resources, chart values, metrics, commands, flags and settings. Needs protoc.
"""

import argparse
import json
import re
import subprocess
import sys
import tempfile
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import yaml
from google.protobuf.descriptor_pb2 import DescriptorProto, FileDescriptorProto, FileDescriptorSet

Schema = dict[str, Any]


def run(*command: str | Path) -> str:
    return subprocess.run(command, stdout=subprocess.PIPE, text=True, check=True).stdout


def list_protocol(source: Path) -> Iterator[str]:
    root = source / "node/proto"
    # Only members use this service, and the feature level guards its changes.
    files = [file for file in root.rglob("*.proto") if file.name != "peer.proto"]
    with tempfile.NamedTemporaryFile() as compiled:
        run("protoc", f"--proto_path={root}", f"--descriptor_set_out={compiled.name}", *files)
        descriptors = FileDescriptorSet.FromString(compiled.read())
    for file in descriptors.file:
        yield from list_types(file.package, file)
        for service in file.service:
            for call in service.method:
                request = "stream " * call.client_streaming + call.input_type
                response = "stream " * call.server_streaming + call.output_type
                yield f"{file.package}.{service.name}/{call.name}({request}) returns {response}"


def list_types(scope: str, parent: FileDescriptorProto | DescriptorProto) -> Iterator[str]:
    for enum in parent.enum_type:
        yield from (f"{scope}.{enum.name}.{value.name} = {value.number}" for value in enum.value)
    for message in parent.nested_type if isinstance(parent, DescriptorProto) else parent.message_type:
        yield from list_types(f"{scope}.{message.name}", message)
        for field in message.field:
            label = "repeated " * (field.label == field.LABEL_REPEATED) + "optional " * field.proto3_optional
            kind = field.type_name or field.Type.Name(field.type)
            yield f"{label}{kind} {scope}.{message.name}.{field.name} = {field.number}"


def list_properties(path: str, schema: Schema, root: Schema) -> Iterator[str]:
    """Each field of a JSON schema, with each type and each listed value that it accepts."""
    if reference := schema.get("$ref"):
        _, section, name = reference.split("/")
        schema = root[section][name]
    types = schema.get("type", [])
    values = schema.get("enum", [schema["const"]] if "const" in schema else [])
    yield path
    yield from (f"{path}: {kind}" for kind in ([types] if isinstance(types, str) else types))
    yield from (f"{path} = {value}" for value in values)
    for alternative in schema.get("oneOf", []) + schema.get("anyOf", []):
        yield from list_properties(path, alternative, root)
    for name, inner in schema.get("properties", {}).items():
        yield from list_properties(f"{path}.{name}", inner, root)
    if "items" in schema:
        yield from list_properties(f"{path}[]", schema["items"], root)


def list_resources(source: Path) -> Iterator[str]:
    for plural in ("eventstores", "subscriptions"):
        definition = yaml.safe_load((source / f"charts/reckon-crds/templates/{plural}.yaml").read_text())
        for version in definition["spec"]["versions"]:
            yield from list_properties(f"{plural}/{version['name']}", version["schema"]["openAPIV3Schema"], {})


def list_chart_values(source: Path) -> Iterator[str]:
    for file in source.glob("charts/*/values.schema.json"):
        schema = json.loads(file.read_text())
        yield from list_properties(file.parent.name, schema, schema)


def list_metrics(source: Path) -> Iterator[str]:
    yield from re.findall(r"^\| `(\w+)", (source / "node/docs/metrics.md").read_text(), re.MULTILINE)
    yield from re.findall(r'"(reckon_operator_\w+)"', (source / "operator/src/metrics.rs").read_text())


def list_commands(program: Path, *words: str) -> Iterator[str]:
    text, name = run(program, *words, "--help"), " ".join([program.name, *words])
    yield name
    for flags in re.findall(r"^ {2,6}(?:(-\w), )?(--[\w-]+)|\[env: (\w+)=", text, re.MULTILINE):
        yield from (f"{name} {flag}" for flag in flags if flag)
    for section in re.findall(r"^Commands:\n((?: .*\n|\n)+)", text, re.MULTILINE):
        for word in re.findall(r"^  ([a-z][\w-]*)", section, re.MULTILINE):
            if word != "help":
                yield from list_commands(program, *words, word)


def read_surface(source: Path, programs: Path) -> dict[str, set[str]]:
    settings = json.loads(run(programs / "reckon-node", "run", "--print-config-schema"))
    return {
        "protocol": set(list_protocol(source)),
        "resources": set(list_resources(source)),
        "chart values": set(list_chart_values(source)),
        "metrics": set(list_metrics(source)),
        "commands": {*list_commands(programs / "reckon"), *list_commands(programs / "reckon-node")},
        "settings": set(list_properties("node.yaml", settings, settings)),
    }


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    for flag in ("--earlier", "--current"):
        parser.add_argument(flag, type=Path, nargs=2, metavar=("SOURCE", "PROGRAMS"), required=True)
    options = parser.parse_args()
    earlier, current = read_surface(*options.earlier), read_surface(*options.current)
    failures = [f"{part}: no names were found" for part, names in earlier.items() if not names]
    for part, names in earlier.items():
        print(f"{part}: {len(names & current[part])} of {len(names)} names are kept")
        failures += [f"{part}: removed or changed: {name}" for name in sorted(names - current[part])]
    sys.exit("\n".join(failures) or None)


if __name__ == "__main__":
    main()
