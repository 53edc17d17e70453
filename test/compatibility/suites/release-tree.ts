import { execFile, execFileSync } from 'node:child_process'
import { existsSync, mkdirSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import { basename, dirname, join, posix } from 'node:path'
import { pathToFileURL } from 'node:url'
import { promisify } from 'node:util'
import { globSync } from 'tinyglobby'
import { packageFolder } from '../../processes/support/package-folder.ts'
import { importPathsOf } from '../release.ts'
import { amended } from './amendments.ts'

/** One name in an `import` or `export … from`. `module` is a package or a path from the root of the tree. */
export interface Binding {
  readonly module: string
  readonly name: string
  readonly alias: string
}

/** Released sources are formatted and never change, so a pattern is enough to find their imports. */
const statement = /^(import|export) (\{[^}]*\}|\*(?: as \w+)?) from '([^']+)'/gm
const dynamicImport = /(\{[\w, ]+\}) = await import\('([^']+)'\)/g

const inBuild = (path: string): string => pathToFileURL(join(packageFolder, 'dist/src', path)).href

/** Not exported, but tests of HTTP routes and commands start the product through them. */
const launchers = new Map([
  ['startNodeServer', inBuild('server/node-server.js')],
  ['startGatewayServer', inBuild('blocks/gateway/cli/gateway-server.js')],
  ['S3Endpoint', inBuild('compat/s3/s3-endpoint.js')],
  ['createProgram', inBuild('cli/program.js')],
])

/** From 0.5 on, the entry points export wrappers of these, and tests import the function inside. */
const wrapped = new Map([
  ['createGateway', 'althing/traffic'],
  ['createHttpCache', 'althing/cache'],
  ['createMemoryCache', 'althing/cache'],
])

/** Private functions whose state a test shares with the product, so they must come from the bundle. */
const bundled = ['addSampler', 'lateModule', 'traceOperation', 'wishOf']

/** Private classes that a test of the S3 endpoint uses on the product's own objects. */
const s3Parts = new Map([
  ['Buckets', inBuild('blocks/files/buckets/buckets.js')],
  ['Uploads', inBuild('blocks/files/buckets/uploads.js')],
])

const chunks = (pattern: string): string[] =>
  globSync(`dist/chunks/${pattern}.cjs`, { cwd: packageFolder, absolute: true })

/** A module that exports one of {@link bundled}. The bundler has shortened its name. */
function fromBundle(name: string): string {
  const exported = new RegExp(`^(?:exports\\.|Object.assign\\(exports,.* )(\\S+)(?: =|:) ${name}[;, ]`, 'm')
  for (const chunk of chunks('*')) {
    const short = exported.exec(readFileSync(chunk, 'utf8'))?.[1]
    if (short !== undefined)
      return `import chunk from '${pathToFileURL(chunk).href}'\nexport const ${name} = chunk.${short}\n`
  }
  throw new Error(`no chunk of the current build exports ${name}`)
}

/** The files of a release, taken from git. After `link`, its tests run against the current build. */
export class ReleaseTree {
  readonly folder: string
  /** The import path of each entry point, by its source file. */
  readonly #entries = new Map<string, string>()
  /** Keyed by `FILE#NAME`, or by `FILE#*` if the whole file is public. */
  readonly #exported = new Map<string, Binding>()
  readonly #bindings = new Map<string, readonly Binding[]>()

  constructor(commit: string, folder: string) {
    this.folder = folder
    rmSync(folder, { recursive: true, force: true })
    mkdirSync(folder, { recursive: true })
    const input = execFileSync('git', ['archive', commit], { cwd: packageFolder, maxBuffer: 2 ** 28 })
    execFileSync('tar', ['-xf', '-'], { cwd: folder, input })
    symlinkSync(join(packageFolder, 'node_modules'), join(folder, 'node_modules'))
    for (const [path, types] of Object.entries(importPathsOf(folder))) {
      const entry = `src/${types.replace('.d.ts', '.ts')}`
      this.#entries.set(entry, path)
      this.#export({ module: entry, name: '*', alias: '*' }, path, '*')
    }
  }

  files(patterns: readonly string[], ignore: readonly string[] = []): string[] {
    return globSync(patterns, { cwd: this.folder, ignore }).toSorted()
  }

  read(file: string): string {
    return existsSync(join(this.folder, file)) ? readFileSync(join(this.folder, file), 'utf8') : ''
  }

  /** The values that a file imports or re-exports. */
  bindingsOf(file: string): readonly Binding[] {
    const bindings = this.#bindings.get(file) ?? this.#parse(file, ['import', 'export'])
    this.#bindings.set(file, bindings)
    return bindings
  }

  /** The same binding as a user would import it, or `undefined` if it is internal. */
  asPublic({ module, name, alias }: Binding): Binding | undefined {
    if (/^althing($|\/)/.test(module)) return { module, name, alias }
    const exact = this.#exported.get(`${module}#${name}`)
    if (exact !== undefined) return { ...exact, alias }
    const path = this.#exported.get(`${module}#*`)?.module ?? launchers.get(name) ?? wrapped.get(name)
    return path === undefined ? undefined : { module: path, name, alias }
  }

  /** Points every import of a public export, and the `althing` command, at the current build. */
  async link({ hasFixtures = true } = {}): Promise<void> {
    for (const file of this.files(['{apps,bench,docs,src,test}/**/*.ts'])) this.#linkImports(file)
    // Tests start their fixtures from `dist`.
    const compiler = join(packageFolder, 'node_modules/typescript/bin/tsc')
    if (hasFixtures)
      await promisify(execFile)(process.execPath, [compiler, '-p', 'tsconfig.build.json', '--noCheck'], {
        cwd: this.folder,
      })
    const current = importPathsOf(packageFolder)
    for (const [entry, path] of this.#entries) {
      const target = current[path]?.replace('.d.ts', '.js')
      if (target === undefined) throw new Error(`the current build does not export ${path}`)
      this.write(entry, `export * from '${path}'\n`)
      this.write(`dist/${entry.replace(/ts$/, 'js')}`, `export * from '${inBuild(target)}'\n`)
    }
    const command = 'dist/src/cli/main.js'
    this.write(command, '')
    rmSync(join(this.folder, command))
    symlinkSync(join(packageFolder, command), join(this.folder, command))
    for (const file of ['dist/src/cli/main.cjs', 'dist/chunks/key-commands.cjs'])
      this.write(file, readFileSync(join(packageFolder, file), 'utf8'))
    for (const chunk of chunks('src-cli-main*'))
      symlinkSync(chunk, join(this.folder, 'dist/chunks', basename(chunk)))
    symlinkSync(join(packageFolder, 'dist/src/index.cjs'), join(this.folder, 'dist/src/index.cjs'))
    for (const name of bundled) this.write(`dist/bundled/${name}.js`, fromBundle(name))
  }

  write(file: string, text: string): void {
    mkdirSync(dirname(join(this.folder, file)), { recursive: true })
    writeFileSync(join(this.folder, file), text)
  }

  #parse(file: string, keywords: readonly string[]): Binding[] {
    return [...this.read(file).matchAll(statement)].flatMap(([, keyword = '', clause = '', from = '']) =>
      keywords.includes(keyword) ? bindingsIn(file, clause, from) : [],
    )
  }

  /** Follows re-exports down to the file that declares the name. */
  #export({ module, name }: Binding, path: string, publicName: string): void {
    this.#exported.set(`${module}#${name}`, { module: path, name: publicName, alias: publicName })
    for (const inner of this.#parse(module, ['export'])) {
      if (name === '*') this.#export(inner, path, inner.alias)
      else if (inner.alias === name) this.#export(inner, path, publicName)
    }
  }

  /** Where a file gets this binding from the current build, or `undefined` if it keeps the release's own. */
  #linked(file: string, binding: Binding): Binding | undefined {
    const { name } = binding
    if (file.endsWith('.test.ts') && bundled.includes(name))
      return { ...binding, module: pathToFileURL(join(this.folder, `dist/bundled/${name}.js`)).href }
    const module = file.endsWith('s3-endpoint.test.ts') ? s3Parts.get(name) : undefined
    return module === undefined ? this.asPublic(binding) : { ...binding, module }
  }

  #linkImports(file: string): void {
    // The S3 endpoint uses private symbols of its client, so both must come from outside the bundle.
    const main = this.bindingsOf(file).some(({ name }) => name === 'S3Endpoint')
      ? inBuild('blocks/althing.js')
      : 'althing'
    const linked = amended(file, this.read(file)).replaceAll(
      statement,
      (text, keyword: string, clause: string, from: string) => {
        const bindings = bindingsIn(file, clause, from)
        if (
          !from.startsWith('.') ||
          clause.startsWith('*') ||
          !bindings.some((each) => this.#linked(file, each))
        )
          return text
        const statements = bindings.map((binding) => {
          const { module, name, alias } = this.#linked(file, binding) ?? { ...binding, module: from }
          return `${keyword} { ${name} as ${alias} } from '${module === 'althing' && name === 'open' ? main : module}';`
        })
        // Failures keep the line numbers that they have in git.
        return statements.join(' ') + text.replaceAll(/[^\n]/g, '')
      },
    )
    const linkDynamic = (text: string, clause: string, from: string): string => {
      const [path, ...others] = new Set(
        bindingsIn(file, clause, from).map((each) => this.asPublic(each)?.module),
      )
      return path === undefined || others.length > 0 ? text : `${clause} = await import('${path}')`
    }
    this.write(file, linked.replaceAll(dynamicImport, linkDynamic))
  }
}

function bindingsIn(file: string, clause: string, from: string): Binding[] {
  const module = from.startsWith('.') ? posix.join(posix.dirname(file), from) : from
  return clause
    .replaceAll(/\/\*[^]*?\*\/|\/\/.*|[{}]/g, '')
    .split(',')
    .map((each) => each.trim())
    .filter((each) => each !== '' && !each.startsWith('type '))
    .map((each) => {
      const [name = '', alias = name] = each.split(' as ')
      return { module, name, alias }
    })
}
