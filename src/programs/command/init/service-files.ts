// The files of a new service. Its sources lie in apps/starter, where `main.hono.ts` is Hono's `main.ts` and files without a framework in their name are for all. npm leaves out a
// `.gitignore`, and this package ships no `*.test.ts`, so those two have other names there.
import { readdirSync, readFileSync } from 'node:fs'
import { join, sep } from 'node:path'
import { type Framework, frameworks, needsOf } from './frameworks.ts'
import { manifest, packageFolder } from './own-package.ts'
import { contentsOf, type Template } from './templates.ts'

export interface Service {
  readonly name: string
  readonly template: Template
  readonly framework: Framework | 'next'
  /** As npm reads it in `dependencies`. */
  readonly althing: string
}

const starter = join(packageFolder, 'apps', 'starter')
const lintSettings = { jsPlugins: ['althing/lint'], rules: { 'althing/deterministic-workflows': 'error' } }

/** By their path in the service, with `/`. */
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
  const own = contentsOf[template]
  const tested = (names: readonly string[]) =>
    Object.fromEntries(names.map((each) => [each, manifest.devDependencies[each]]))
  return {
    name,
    private: true,
    type: 'module',
    engines: manifest.engines,
    scripts: own.scripts ?? {
      build: 'tsc',
      'check-workflows': 'tsc && althing workflows check dist/main.js',
      lint: 'oxlint src',
      start: 'tsc && node --enable-source-maps dist/main.js',
      // Node.js 20 takes no patterns, and later versions no folders.
      test: 'oxlint src && tsc && cd dist && node --enable-source-maps --test --test-reporter=spec',
    },
    dependencies: { althing, ...tested(dependencies), ...own.dependencies },
    devDependencies: {
      '@types/node': '^20.19.0',
      ...tested([...devDependencies, 'oxlint', 'typescript']),
      ...own.devDependencies,
    },
  }
}

function tsconfig(framework: Service['framework']): object {
  return {
    compilerOptions: {
      target: 'ES2023',
      lib: ['ES2023', 'ESNext.Disposable'],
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
