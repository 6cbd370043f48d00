// The package's software bill of materials. `npm sbom` describes the whole checkout, which is then cut down to what the package holds.
import { execFileSync } from 'node:child_process';
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { packedFolders } from './assemble-package.mjs';

/** Writes `sbom.cdx.json`, in CycloneDX format, into the assembled package. */
export const writeBillOfMaterials = (root, target) => {
  // Debian has an older npm, with which an installation from a git URL must still work.
  if (!hasSbomCommand()) return console.error('The package gets no bill of materials, because that needs npm 10.2 or later.');
  const { metadata, components, dependencies, ...header } = describeCheckout(root);
  const packed = new Set(packedFolders(root).map((folder) => referenceOf(join(root, folder))));
  const described = new Map(components.map((component) => [component['bom-ref'], component]));
  const unknown = [...packed].filter((reference) => !described.has(reference));
  if (unknown.length > 0) {
    throw new Error(`The bill of materials cannot be made: package-lock.json lacks the installed ${unknown.join(', ')}. Run: npm install --no-save`);
  }
  const references = [...packed].sort();
  const needsOf = (ref) => new Set(dependencies.filter((entry) => entry.ref === ref).flatMap(({ dependsOn }) => dependsOn));
  const bill = {
    ...header,
    metadata: { ...metadata, lifecycles: [{ phase: 'build' }], component: portable(metadata.component) },
    components: references.map((reference) => portable(described.get(reference))),
    dependencies: [metadata.component['bom-ref'], ...references].map((ref) => ({ ref, dependsOn: [...needsOf(ref)].filter((one) => packed.has(one)) })),
  };
  writeFileSync(join(target, 'sbom.cdx.json'), `${JSON.stringify(bill, undefined, 2)}\n`);
};

const NPM = process.env.npm_execpath?.endsWith('npm-cli.js') ? [process.execPath, process.env.npm_execpath] : ['npm'];

const hasSbomCommand = () => {
  const [program, ...argv] = [...NPM, '--version'];
  const [major, minor] = execFileSync(program, argv, { encoding: 'utf8' }).split('.').map(Number);
  return major > 10 || (major === 10 && minor >= 2);
};

/** The options override those that an outer `npm install --global` or `--omit` passes on. Asks no registry. */
const describeCheckout = (root) => {
  const scope = ['--global=false', '--location=project', `--prefix=${root}`, '--include=dev', '--include=optional', '--include=peer'];
  const [program, ...argv] = [...NPM, 'sbom', '--sbom-format=cyclonedx', '--sbom-type=application', '--package-lock-only', '--loglevel=error', ...scope];
  try {
    return JSON.parse(execFileSync(program, argv, { cwd: root, encoding: 'utf8', maxBuffer: 64 * 1024 ** 2 }));
  } catch (cause) {
    throw new Error(`The bill of materials cannot be made: npm sbom failed in ${root}. It needs package-lock.json.`, { cause });
  }
};

const referenceOf = (folder) => {
  const { name, version } = JSON.parse(readFileSync(join(folder, 'package.json'), 'utf8'));
  return `${name}@${version}`;
};

/** Leaves out what describes the computer that packs: npm names a component after its folder, and adds its path and the registry's address. */
const portable = ({ 'bom-ref': reference, type, version, purl, hashes, licenses }) => {
  const name = reference.slice(0, reference.lastIndexOf('@'));
  return { 'bom-ref': reference, type, name, version, scope: 'required', purl, hashes, licenses };
};
