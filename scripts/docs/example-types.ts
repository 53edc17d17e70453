// Asks TypeScript about the examples. They share one program with the sources of the package, which is read only once.
import path from 'node:path'
import ts from 'typescript-5'
import { entryPoints } from '../entry-points.mjs'
import { hoversOfExcerpt, lineOfExcerpt } from './excerpt.ts'
import type { Repository } from './repository.ts'

export interface Hover {
  readonly start: number
  readonly end: number
  readonly signature: string
  readonly documentation: string
  /** For its colour. */
  readonly kind: 'call' | 'type' | 'value'
}

export interface TypedExample {
  readonly hovers: readonly Hover[]
  readonly errors: readonly string[]
}

const { Alias, Class, Interface, Module, TypeAlias, TypeParameter, Value, Variable } = ts.SymbolFlags
const format =
  ts.TypeFormatFlags.UseAliasDefinedOutsideCurrentScope | ts.TypeFormatFlags.WriteTypeArgumentsOfSignature

export interface TypedExamples {
  /** Also has every import path of the package. */
  readonly program: ts.Program
  /** By the code that a page shows. */
  readonly examples: ReadonlyMap<string, TypedExample>
}

export function typeExamples(repository: Repository, shown: ReadonlySet<string>): TypedExamples {
  const { root } = repository
  const inRoot = (file: string) => path.join(root, file).replaceAll(path.sep, '/')
  const written = repository
    .filesBelow('docs/examples')
    .filter((file) => file.endsWith('.ts'))
    .map((file) => ({ file: inRoot(file), whole: repository.read(file) }))
  const origins = [...shown].map((code, index) => ({
    code,
    // Code that is in no example is compiled beside them, and shares their relative imports.
    file: inRoot(`docs/examples/shown-${index}.ts`),
    whole: code,
    ...written.find(({ whole }) => lineOfExcerpt(whole, code) !== undefined),
  }))
  const files = new Map(origins.map(({ file, whole }) => [file, whole]))
  const options: ts.CompilerOptions = {
    ...ts.convertCompilerOptionsFromJson(
      ts.readConfigFile(inRoot('tsconfig.json'), ts.sys.readFile).config.compilerOptions,
      root,
    ).options,
    paths: Object.fromEntries(entryPoints.map(({ name, folder }) => [name, [inRoot(`${folder}/index.ts`)]])),
    noUnusedLocals: false,
    noUnusedParameters: false,
  }
  const host = ts.createCompilerHost(options)
  host.readFile = (file) => files.get(file) ?? ts.sys.readFile(file)
  const program = ts.createProgram(
    [...files.keys(), ...Object.values(options.paths ?? {}).flat()],
    options,
    host,
  )
  const known = new Map<string, Hover[]>()
  const examples = origins.map(({ code, file, whole }): [string, TypedExample] => {
    const source = program.getSourceFile(file) as ts.SourceFile
    const errors = errorsOf(program, source)
    const hovers = known.get(file) ?? hoversOf(program.getTypeChecker(), source)
    known.set(file, hovers)
    return [code, { errors, hovers: hoversOfExcerpt(whole, code, hovers) }]
  })
  return { program, examples: new Map(examples) }
}

function errorsOf(program: ts.Program, source: ts.SourceFile): string[] {
  return [...program.getSyntacticDiagnostics(source), ...program.getSemanticDiagnostics(source)].map(
    ({ start = 0, messageText }) =>
      `line ${source.getLineAndCharacterOfPosition(start).line + 1}: ${ts.flattenDiagnosticMessageText(messageText, '\n')}`,
  )
}

/** An editor's quick info would double the time of the build: it searches all modules for a name of each type. */
function hoversOf(checker: ts.TypeChecker, source: ts.SourceFile): Hover[] {
  const hovers: Hover[] = []
  const visit = (node: ts.Node): void => {
    ts.forEachChild(node, visit)
    const hover = ts.isIdentifier(node) ? hoverOf(checker, node) : undefined
    if (hover !== undefined) hovers.push(hover)
  }
  visit(source)
  return hovers
}

function hoverOf(checker: ts.TypeChecker, node: ts.Identifier): Hover | undefined {
  const named = checker.getSymbolAtLocation(node)
  if (named === undefined) return undefined
  const option = optionOf(checker, node)
  const symbol = option ?? (named.flags & Alias ? checker.getAliasedSymbol(named) : named)
  if (checker.isUnknownSymbol(symbol)) return undefined
  const call = callOf(node)
  const isImported = ts.isImportSpecifier(node.parent) || ts.isImportClause(node.parent)
  // Elsewhere the place knows more than the declaration: a check may have narrowed the type.
  const isKey =
    option !== undefined || (ts.isBindingElement(node.parent) && node.parent.propertyName === node)
  const isDeclared = isKey || isImported || ts.isQualifiedName(node.parent)
  const type = isDeclared ? checker.getTypeOfSymbol(symbol) : checker.getTypeAtLocation(node)
  const signature = call
    ? checker.getResolvedSignature(call)
    : isImported
      ? type.getCallSignatures()[0]
      : undefined
  const isType =
    Boolean(symbol.flags & (Class | TypeParameter)) ||
    !(symbol.flags & (Value | Module)) ||
    ts.isTypeReferenceNode(node.parent)
  const comments = [signature, symbol, named].map((each) =>
    ts.displayPartsToString(each?.getDocumentationComment(checker)),
  )
  // Some comments of Node.js fill several screens.
  const [paragraph = ''] = (comments.find((comment) => comment !== '') ?? '').split(/\n\s*\n/)
  return {
    start: node.getStart(),
    end: node.end,
    kind: isType ? 'type' : signature ? 'call' : 'value',
    documentation: paragraph.replaceAll(/\{@link (.+?) ?\}/g, '`$1`').replace(/:$/, '.'),
    signature: signature
      ? `${call && ts.isNewExpression(call) ? 'new ' : ownerOf(symbol)}${node.text}${checker.signatureToString(signature, undefined, format)}`
      : isType
        ? typeDeclaration(checker, symbol, node.text)
        : valueDeclaration(symbol, node.text, checker.typeToString(type, undefined, format)),
  }
}

/** A key of an object in an argument shows what the parameter declares for it, with its comment. */
function optionOf(checker: ts.TypeChecker, node: ts.Identifier): ts.Symbol | undefined {
  const { parent } = node
  if (
    !ts.isObjectLiteralElement(parent) ||
    parent.name !== node ||
    !ts.isObjectLiteralExpression(parent.parent)
  )
    return undefined
  return checker.getContextualType(parent.parent)?.getNonNullableType().getProperty(node.text)
}

function callOf(node: ts.Node): ts.CallExpression | ts.NewExpression | undefined {
  const { parent } = node
  if (ts.isPropertyAccessExpression(parent)) return parent.name === node ? callOf(parent) : undefined
  return (ts.isCallExpression(parent) || ts.isNewExpression(parent)) && parent.expression === node
    ? parent
    : undefined
}

function typeDeclaration(checker: ts.TypeChecker, symbol: ts.Symbol, name: string): string {
  const type = checker.getDeclaredTypeOfSymbol(symbol)
  if (symbol.flags & TypeAlias) {
    const parameters = symbol.declarations?.find(ts.isTypeAliasDeclaration)?.typeParameters
    const head = parameters ? `${name}<${parameters.map((each) => each.name.text).join(', ')}>` : name
    return `type ${head} = ${checker.typeToString(type, undefined, format | ts.TypeFormatFlags.InTypeAlias)}`
  }
  return `${symbol.flags & Class ? 'class' : symbol.flags & Interface ? 'interface' : 'type'} ${checker.typeToString(type, undefined, format)}`
}

function valueDeclaration(symbol: ts.Symbol, name: string, type: string): string {
  const declaration = symbol.valueDeclaration
  if (symbol.flags & Module && !(symbol.flags & Variable)) return `namespace ${name}`
  const flags = declaration === undefined ? 0 : ts.getCombinedNodeFlags(declaration)
  const keyword = flags & ts.NodeFlags.Const ? 'const ' : flags & ts.NodeFlags.Let ? 'let ' : ''
  return `${keyword}${ownerOf(symbol)}${name}${symbol.flags & ts.SymbolFlags.Optional ? '?' : ''}: ${type}`
}

function ownerOf(symbol: ts.Symbol): string {
  const owner = symbol.declarations?.[0]?.parent
  const isNamed = owner !== undefined && (ts.isClassDeclaration(owner) || ts.isInterfaceDeclaration(owner))
  return isNamed && owner.name !== undefined ? `${owner.name.text}.` : ''
}
