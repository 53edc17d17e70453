// The type declarations of a release as one text, with only what a user's compiler reaches from an entry point.
import { execFileSync } from 'node:child_process'
import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import ts from 'typescript-5'
import { packageFolder } from '../processes/support/package-folder.ts'
import { scratchFolder } from '../processes/support/scratch-folder.ts'

/** By path within `src`, such as `coordination/index.d.ts`. */
export type Declarations = ReadonlyMap<string, string>

const fileMark = /^\/\/ file (.+)\n/gm

export function declarationsIn(text: string): Declarations {
  const [, ...parts] = text.split(fileMark)
  return new Map(parts.flatMap((path, i) => (i % 2 === 0 ? [[path, parts[i + 1] ?? '']] : [])))
}

/** Of the sources of a checkout, as the build writes them for the package. */
export function declarationsOf(checkout: string): Declarations {
  const folder = scratchFolder('declarations')
  const compiler = join(packageFolder, 'node_modules', 'typescript', 'bin', 'tsc')
  const flags = ['-p', 'tsconfig.declarations.json', '--outDir', folder, '--singleThreaded']
  execFileSync(process.execPath, [compiler, ...flags], { cwd: checkout })
  const files = readdirSync(join(folder, 'src'), { recursive: true, encoding: 'utf8' })
  return new Map(
    files
      .filter((file) => file.endsWith('.d.ts'))
      .toSorted()
      .map((file) => [
        file.replaceAll('\\', '/'),
        readFileSync(join(folder, 'src', file), 'utf8').replaceAll(privateMember, ''),
      ]),
  )
}

/** They make two releases of a class differ, whatever it offers. */
const privateMember = /^\s*(?:private \w+|#private);\n/gm

/** Each folder with an `index` is one. */
export function entriesOf(declarations: Declarations): readonly string[] {
  return [...declarations.keys()].filter((path) => /(?:^|\/)index\.d\.ts$/.test(path))
}

export interface Export {
  readonly symbol: ts.Symbol
  /** Not only a type: it may be called, or read. */
  readonly isValue: boolean
}

/** A program over several sets of declarations, each in a folder of its name. Nothing is read from or written to these folders. */
export class DeclarationProgram {
  readonly checker: ts.TypeChecker
  readonly #program: ts.Program
  readonly #files: ReadonlyMap<string, string>

  constructor(sets: Readonly<Record<string, Declarations>>) {
    const files = new Map(
      Object.entries(sets).flatMap(([name, declarations]) =>
        [...declarations].map(([path, text]) => [pathIn(name, path), text] as const),
      ),
    )
    this.#files = files
    const host = ts.createCompilerHost(options)
    const { fileExists, readFile } = host
    host.fileExists = (path) => files.has(path) || fileExists(path)
    host.directoryExists = () => true
    host.readFile = (path) => files.get(path) ?? readFile(path)
    this.#program = ts.createProgram([...files.keys()], options, host)
    this.checker = this.#program.getTypeChecker()
  }

  sourceFile(set: string, path: string): ts.SourceFile | undefined {
    return this.#program.getSourceFile(pathIn(set, path))
  }

  /** What an entry point exports, by name. */
  exportsOf(set: string, path: string): ReadonlyMap<string, Export> {
    const file = this.sourceFile(set, path)
    const module = file && this.checker.getSymbolAtLocation(file)
    if (module === undefined) return new Map()
    return new Map(this.checker.getExportsOfModule(module).map((each) => [each.name, this.#exported(each)]))
  }

  #exported(given: ts.Symbol): Export {
    const symbol = this.resolved(given)
    const isType = given.declarations?.some(ts.isTypeOnlyExportDeclaration) === true
    return { symbol, isValue: !isType && (symbol.flags & ts.SymbolFlags.Value) !== 0 }
  }

  /** Of the language's library, or of another package. */
  isForeign(file: ts.SourceFile): boolean {
    return !this.#files.has(file.fileName)
  }

  /** What a name that was imported or exported again stands for. */
  resolved(symbol: ts.Symbol): ts.Symbol {
    return (symbol.flags & ts.SymbolFlags.Alias) === 0 ? symbol : this.checker.getAliasedSymbol(symbol)
  }
}

/**
 * The part of a release's declarations that its entry points lead to, without comments. A class that no entry point exports is internal, and has no members here.
 */
export function reachable(declarations: Declarations): string {
  const entries = entriesOf(declarations)
  const program = new DeclarationProgram({ all: declarations })
  const exported = new Set(
    entries.flatMap((entry) => [...program.exportsOf('all', entry).values()].map(({ symbol }) => symbol)),
  )
  /** With their members, or without. */
  const wanted = new Map<ts.Statement, 'whole' | 'bare'>()
  const reach = (symbol: ts.Symbol, isBase: boolean): void => {
    for (const declaration of symbol.declarations ?? []) {
      // `import * as` leads to all that the module exports.
      if (ts.isSourceFile(declaration) && !program.isForeign(declaration))
        for (const each of program.checker.getExportsOfModule(symbol)) reach(program.resolved(each), false)
      const statement = statementOf(declaration)
      if (statement === undefined || program.isForeign(statement.getSourceFile())) continue
      const isBare = ts.isClassDeclaration(statement) && !isBase && !exported.has(symbol)
      if (wanted.get(statement) === 'whole' || (isBare && wanted.has(statement))) continue
      wanted.set(statement, isBare ? 'bare' : 'whole')
      if (!isBare) visit(statement, false)
    }
  }
  const visit = (node: ts.Node, isBase: boolean): void => {
    if (ts.isIdentifier(node)) {
      const symbol = program.checker.getSymbolAtLocation(node)
      if (symbol !== undefined) reach(program.resolved(symbol), isBase)
    }
    ts.forEachChild(node, (child) => visit(child, isBase || ts.isHeritageClause(child)))
  }
  for (const symbol of exported) reach(symbol, false)
  return [...declarations.keys()]
    .map((path) => ({ path, text: textOf(program.sourceFile('all', path), wanted) }))
    .filter(({ path, text }) => text !== '' || entries.includes(path))
    .map(({ path, text }) => `// file ${path}\n${text}`)
    .join('')
}

function statementOf(node: ts.Node): ts.Statement | undefined {
  if (ts.isSourceFile(node)) return undefined
  return ts.isSourceFile(node.parent) ? (node as ts.Statement) : statementOf(node.parent)
}

const printer = ts.createPrinter({ removeComments: true })

/** The wanted statements, with the imports and exports that they need. */
function textOf(
  file: ts.SourceFile | undefined,
  wanted: ReadonlyMap<ts.Statement, 'whole' | 'bare'>,
): string {
  if (file === undefined) return ''
  const print = (statement: ts.Statement): string =>
    printer
      .printNode(ts.EmitHint.Unspecified, statement, file)
      .replaceAll(/^(?: {4})+/gm, (indent) => ' '.repeat(indent.length / 4))
  const body = file.statements
    .filter((each) => wanted.has(each))
    .map((each) =>
      wanted.get(each) === 'bare' && ts.isClassDeclaration(each)
        ? print(
            ts.factory.updateClassDeclaration(
              each,
              each.modifiers,
              each.name,
              each.typeParameters,
              undefined,
              [],
            ),
          )
        : print(each),
    )
  const used = new Set(body.join('\n').match(/\w+/g))
  const links = file.statements.filter(
    (each) =>
      ts.isExportDeclaration(each) ||
      (ts.isImportDeclaration(each) &&
        print(each)
          .match(/\w+/g)
          ?.some((name) => used.has(name))),
  )
  const isEmpty =
    body.length === 0 && links.every((each) => ts.isImportDeclaration(each) || print(each) === 'export {};')
  return isEmpty ? '' : [...links.map(print), ...body].map((text) => `${text}\n`).join('')
}

/** Within this package, so that the types of Node are found. */
const pathIn = (set: string, path: string): string => join(packageFolder, `declarations-${set}`, path)

const options: ts.CompilerOptions = {
  target: ts.ScriptTarget.ES2023,
  lib: ['lib.es2023.d.ts', 'lib.esnext.disposable.d.ts'],
  module: ts.ModuleKind.Preserve,
  moduleResolution: ts.ModuleResolutionKind.Bundler,
  allowImportingTsExtensions: true,
  strict: true,
  noEmit: true,
  skipLibCheck: true,
  types: ['node'],
}
