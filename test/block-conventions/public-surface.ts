// What a program reaches from the result of `open()`, read from the declarations.
import path from 'node:path'
import ts from 'typescript-5'
import { entryPoints } from '../../scripts/entry-points.mjs'
import { root } from '../architecture/source-tree.ts'

export interface Call {
  /** `Queue.add` */
  readonly id: string
  readonly owner: string
  readonly name: string
  /** The parameter types of the overload that has most. */
  readonly parameters: readonly ts.Type[]
  /** The position of the options, or -1. */
  readonly optionsAt: number
  readonly result: ts.Type
}

const entries = new Map(entryPoints.map(({ name, folder }) => [name, path.join(root, folder, 'index.ts')]))
const entry = entries.get('althing') as string
const options = {
  module: ts.ModuleKind.ESNext,
  target: ts.ScriptTarget.ESNext,
  lib: ['lib.esnext.d.ts'],
  types: [],
  strict: true,
}

/** Other packages and parsed comments are left out, which saves most of the time. */
const program = ts.createProgram([entry], options, {
  ...ts.createCompilerHost(options),
  jsDocParsingMode: ts.JSDocParsingMode.ParseNone,
  resolveModuleNameLiterals: (names, from) =>
    names.map(({ text }) => {
      const file = text.startsWith('.')
        ? path.resolve(from, '..', text.replace(/\.js$/, '.ts'))
        : entries.get(text)
      return {
        resolvedModule: file?.endsWith('.ts')
          ? { resolvedFileName: file, extension: ts.Extension.Ts }
          : undefined,
      }
    }),
})
export const checker = program.getTypeChecker()

export const rootExports = checker.getExportsOfModule(
  checker.getSymbolAtLocation(program.getSourceFile(entry) as ts.SourceFile) as ts.Symbol,
)

function commentOf(node: ts.Node): string {
  const owner = ts.isVariableDeclaration(node) ? node.parent.parent : node
  return owner.getSourceFile().text.slice(owner.pos, owner.getStart())
}

export function isInternal({ declarations: [first] = [] }: ts.Symbol): boolean {
  return first !== undefined && commentOf(first).includes('@internal')
}

export const typeOf = (symbol: ts.Symbol): ts.Type => checker.getTypeOfSymbol(symbol).getNonNullableType()
export const awaited = (type: ts.Type): ts.Type => (checker.getAwaitedType(type) ?? type).getNonNullableType()

function isOurs(symbol: ts.Symbol | undefined): boolean {
  return symbol?.declarations?.[0]?.getSourceFile().isDeclarationFile === false
}

/** Of a union, the fields of every member. */
export function fieldsOf(type: ts.Type): ts.Symbol[] {
  return type.isUnion() ? type.types.flatMap(fieldsOf) : type.getProperties().filter(isOurs)
}

function isVisible(member: ts.Symbol): boolean {
  const node = member.declarations?.[0]
  if (/^(__@|#)/.test(member.name)) return false
  if (node === undefined) return true
  return (
    !(ts.getCombinedModifierFlags(node) & ts.ModifierFlags.NonPublicAccessibilityModifier) &&
    !isInternal(member)
  )
}

function callOf(owner: string, member: ts.Symbol, signatures: readonly ts.Signature[]): Call {
  const longest = signatures.reduce((a, b) => (b.parameters.length >= a.parameters.length ? b : a))
  const parameters = longest.parameters.map(typeOf)
  const optionsAt = longest.parameters.findLastIndex(
    (each) =>
      each.name === 'options' ||
      ['signal', 'timeout'].some(
        (name) => ((typeOf(each).getProperty(name)?.flags ?? 0) & ts.SymbolFlags.Optional) !== 0,
      ),
  )
  const { name } = member
  return {
    id: `${owner}.${name}`,
    owner,
    name,
    parameters,
    optionsAt,
    result: longest.getReturnType(),
  }
}

function reachableCalls(): Call[] {
  const client = checker.getAliasedSymbol(rootExports.find(({ name }) => name === 'Althing') as ts.Symbol)
  const [types, seen, found] = [[checker.getDeclaredTypeOfSymbol(client)], new Set<ts.Symbol>(), [] as Call[]]
  for (const type of types) {
    const symbol = type.getSymbol()
    const file = symbol?.declarations?.[0]?.getSourceFile().fileName ?? ''
    // A typed handle is the same object as the plain one. A participant is called by Althing, not by the program.
    if (symbol === undefined || seen.has(symbol) || /^Typed(?!Store)|^Participant$/.test(symbol.name))
      continue
    if (!/\/src\/(blocks|core\/store)\//.test(file)) continue
    seen.add(symbol)
    for (const member of type.getProperties().filter(isVisible)) {
      const signatures = typeOf(member).getCallSignatures()
      types.push(typeOf(member), ...signatures.map((each) => awaited(each.getReturnType())))
      if (signatures.length > 0) found.push(callOf(symbol.name, member, signatures))
    }
  }
  return found
}

export const calls: readonly Call[] = reachableCalls()
