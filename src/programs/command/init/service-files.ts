// Builds the files of a new service from apps/starter. There, `main.hono.ts` is Hono's `main.ts`, and other files
// serve all frameworks. `.gitignore` and `*.test.ts` have other names there, since packing would drop them.
import { readdirSync, readFileSync } from 'node:fs'
import { join, sep } from 'node:path'
import { type Framework, frameworks, needsOf } from './frameworks.ts'
import { manifest, packageFolder } from './own-package.ts'
import { contentsOf, type Template } from './templates.ts'

export interface Service {
  readonly name: string
  readonly template: Template
  readonly framework: Framework | 'next'
  /** The specifier of Althing in the service's `dependencies`. */
  readonly althing: string
}

const starter = join(packageFolder, 'apps', 'starter')
const lintSettings = { jsPlugins: ['althing/lint'], rules: { 'althing/deterministic-workflows': 'error' } }

/** Returns the text of each file, by its path in the service. Paths use `/`. */
export function serviceFiles(service: Service): Map<string, string> {
  const { name, framework } = service
  const { folder, assets = [] } = contentsOf[service.template]
  const read = (...path: string[]) => readFileSync(join(starter, ...path), 'utf8')
  const others = frameworks.filter((each) => each !== framework)
  const sources = readdirSync(join(starter, folder, 'src'), { recursive: true, encoding: 'utf8' })
    .map((file) => file.replaceAll(sep, '/'))
    .filter((file) => /\.tsx?$/.test(file) && !others.some((other) => file.includes(`.${other}.`)))
    .map((file): [string, string] => [
      `src/${file.replace(`.${framework}.`, '.').replace('.spec.', '.test.')}`,
      read(folder, 'src', file).replaceAll(`.${framework}.ts'`, `.ts'`),
    ])
  return new Map([
    ['package.json', json(packageJson(service))],
    ['tsconfig.json', json(tsconfig(framework))],
    ['.oxlintrc.json', json(lintSettings)],
    ['README.md', read(folder, 'README.md').replace(/^# .*/, `# ${name}`)],
    ['AGENTS.md', read('AGENTS.md')],
    ['.gitignore', read(framework === 'next' ? folder : '.', 'gitignore')],
    ...assets.map((file): [string, string] => [file, read(folder, file)]),
    ...sources,
  ])
}

/** npm allows only some ASCII characters in a name. The folder keeps its own. */
export function packageNameOf(folderName: string): string {
  const plain = folderName.normalize('NFKD').replaceAll(/\p{M}/gu, '').toLowerCase()
  const name = (plain.slice(0, 200).match(/[a-z0-9]+/g) ?? []).join('-')
  return name === '' || name === 'althing' ? 'service' : name
}

function packageJson({ name, template, framework, althing }: Service): object {
  const { dependencies, devDependencies = [] } = needsOf[framework]
  const contents = contentsOf[template]
  const withTestedVersions = (names: readonly string[]) =>
    Object.fromEntries(names.map((each) => [each, manifest.devDependencies[each]]))
  return {
    name,
    private: true,
    type: 'module',
    engines: manifest.engines,
    scripts: contents.scripts ?? {
      build: 'tsc',
      'check-workflows': 'tsc && althing workflows check dist/main.js',
      lint: 'oxlint src',
      start: 'tsc && node --enable-source-maps dist/main.js',
      test: 'oxlint src && tsc && cd dist && node --enable-source-maps --test --test-reporter=spec',
    },
    dependencies: { althing, ...withTestedVersions(dependencies), ...contents.dependencies },
    devDependencies: {
      '@types/node': '^26.0.0',
      ...withTestedVersions([...devDependencies, 'oxlint', 'typescript']),
      ...contents.devDependencies,
    },
  }
}

function tsconfig(framework: Service['framework']): object {
  return {
    compilerOptions: {
      target: 'ES2025',
      lib: ['ESNext'],
      module: 'NodeNext',
      types: ['node'],
      rootDir: 'src',
      outDir: 'dist',
      sourceMap: true,
      strict: true,
      skipLibCheck: true,
      verbatimModuleSyntax: true,
      rewriteRelativeImportExtensions: true,
      ...needsOf[framework].compilerOptions,
    },
    include: ['src'],
  }
}

function json(value: object): string {
  return `${JSON.stringify(value, null, 2)}\n`
}
