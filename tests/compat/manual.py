"""Cuts a version's interfaces to the names that its manual shows. A snapshot protects only those names."""
import glob, re, subprocess
from typing import Any
from common import HERE

PROSE = ('description', 'markdownDescription', 'summary', 'title', 'examples', 'example', 'tags', 'enumDescriptions', 'markdownEnumDescriptions')

def without_prose(schema: Any, names: bool = False) -> Any:
    """Removes the explanations from a JSON schema or an OpenAPI document. With `names`, the keys are names of fields or schemas."""
    if isinstance(schema, list): return [without_prose(item) for item in schema]
    if not isinstance(schema, dict): return schema
    return {key: without_prose(value, not names and key in ('properties', 'schemas', '$defs', 'definitions'))
            for key, value in schema.items() if names or key not in PROSE}

def go_names(checkout: str, packages: list[str]) -> list[list[str]]:
    """Returns the lines of exported.go, split into their columns."""
    printed = subprocess.run(['go', 'run', f'{HERE}/exported.go', checkout, *packages], stdout=subprocess.PIPE, text=True, check=True).stdout
    return [line.split('\t') for line in printed.splitlines()]

class Manual:
    """The README and the pages under docs/ of a checkout."""

    def __init__(self, checkout: str) -> None:
        self.checkout = checkout
        paths = [f'{checkout}/README.md', *sorted(glob.glob(f'{checkout}/docs/**/*.md', recursive=True))]
        self.pages = {path.removeprefix(checkout + '/'): open(path, encoding='utf-8').read() for path in paths}
        self.text = '\n'.join(self.pages.values())
        self.code_words = set(re.findall(r'\w+', ' '.join(re.findall(r'```.*?```|`[^`]+`', self.text, re.S))))

    def commands(self, offered: dict[str, dict]) -> dict[str, dict]:
        """Keeps the commands, flags and exit codes that the manual shows. The global flags of replictl are kept once."""
        page = self.pages['docs/reference/commands.md']
        sections = dict(re.findall(r'^### (.*?)\n(.*?)(?=^#|\Z)', page, re.M | re.S))
        codes = re.findall(r'^\| `(\d+)` \|', page, re.M)
        key_flags = {'--' + re.sub(r'[._]', '-', key) for key in re.findall(r'^\| `([\w.]+)` \|', self.pages['docs/reference/configuration.md'], re.M)}

        def shown(name: str) -> set[str]:
            group = name.rpartition(' ')[0]
            texts = [sections[name], sections.get(group, '') if ' ' in group else '', *re.findall(rf'{name} (-[^`\n]*)', self.text)]
            return set(re.findall(r'--[\w-]+', ' '.join(texts))) | (key_flags if 'configuration keys' in sections[name] else set())

        return {name: {'usage': command['usage'][:1], 'flags': {flag: command['flags'][flag] for flag in shown(name) & set(command['flags'])},
                       'exit_codes': [code for code in command.get('exit_codes', {}) if code in codes]}
                for name, command in offered.items() if name in sections}

    def keys(self, schema: Any) -> Any:
        """Keeps the keys of a JSON schema that the manual has in code spans or examples."""
        if isinstance(schema, list): return [self.keys(item) for item in schema]
        if not isinstance(schema, dict): return schema
        return {key: {name: self.keys(field) for name, field in value.items() if name in self.code_words} if key == 'properties' else self.keys(value)
                for key, value in schema.items()}

    def columns(self, command: str, table: list[str]) -> list[str]:
        """Keeps a table's columns up to the last that the manual shows: in an example of that table, or in a line about the command."""
        examples = [re.split(r'  +', header) for header in re.findall(r'^ *([A-Z]+(?: +[A-Z]+)+) *$', self.text, re.M)]
        names = {name for header in examples if header[:2] == table[:2] for name in header}
        about = re.findall(rf'^.*`(?:replictl )?{" ".join(command.split()[:2])}\b.*$', self.text, re.M)
        names |= set(re.findall(r'`([A-Z ]+)`', ' '.join(about)))
        return table[:max((i + 1 for i, name in enumerate(table) if name in names), default=0)]

    def metrics(self) -> dict[str, dict]:
        """Returns the type and the labels of each metric. A test of the manual keeps that table equal to the code."""
        rows = re.findall(r'^\| `(replicante_\w+)` \| (\w+) \|(.*?)\|', self.pages['docs/reference/metrics.md'], re.M)
        return {name: {'type': kind, 'labels': re.findall(r'\w+', labels)} for name, kind, labels in rows}

    def go_names(self) -> dict[str, str]:
        """Returns the type of each name in the public Go packages, except deprecated names."""
        cells = re.findall(r'^\| (`.*?`) \|', self.pages['docs/reference/go.md'], re.M)
        return {name: kind for name, kind, *deprecated in go_names(self.checkout, re.findall(r'`(.*?)`', ' '.join(cells))) if not deprecated}
