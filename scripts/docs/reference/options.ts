// The options reference: a section for each `…Options` type of the public API. An option that several types share has
// one row, and the other types link to it.
import ts from 'typescript-5'
import { commentOf, isPublic } from './api-entry.ts'
import { publicSymbols } from './api.ts'
import { inlineCode, paragraphs, table } from './markup.ts'

interface Option {
  /** The same in every type that inherits the option unchanged. */
  readonly id: string
  readonly name: string
  readonly declaredBy: ts.Node
  /** Its own row, and those of its nested options. */
  readonly rows: readonly string[][]
}

interface OptionType {
  readonly symbol: ts.Symbol
  readonly heading: string
  /** The first path that exports it. */
  readonly importPath: string
  readonly options: readonly Option[]
}

const printer = ts.createPrinter({ removeComments: true })

export function optionReference(root: string, program: ts.Program): string {
  const checker = program.getTypeChecker()
  const exported = publicSymbols(root, program)
  const types: OptionType[] = []
  for (const [importPath, symbols] of exported)
    for (const symbol of symbols.toSorted((a, b) => a.name.localeCompare(b.name, 'en'))) {
      if (!symbol.name.endsWith('Options') || types.some((type) => type.symbol === symbol)) continue
      const options = optionsOf(checker, checker.getDeclaredTypeOfSymbol(symbol))
      // Links need a heading that no other type has.
      const isTaken = types.some((type) => type.heading === symbol.name)
      const heading = isTaken ? `${symbol.name} in ${importPath.split('/').at(-1)}` : symbol.name
      if (options.length > 0) types.push({ symbol, heading, importPath, options })
    }
  const homes = homesOf(types)
  return paragraphs(
    exported.flatMap(([importPath, symbols]) => {
      const all = types.filter((type) => symbols.includes(type.symbol))
      const above = all.filter((type) => type.importPath !== importPath)
      if (all.length === 0) return []
      return [
        `## ${importPath}`,
        above.length === 0 ? '' : `This path also exports ${listOf(above.map(linkTo))}.`,
        ...all.filter((type) => !above.includes(type)).flatMap((type) => sectionOf(type, homes)),
      ]
    }),
  )
}

/** The type that has each option's row: the one that declares it, or else the smallest of the first path that has it. */
function homesOf(types: readonly OptionType[]): Map<string, OptionType> {
  const homes = new Map<string, OptionType>()
  for (const ofPath of Map.groupBy(types, ({ importPath }) => importPath).values())
    for (const type of ofPath.toSorted((a, b) => a.options.length - b.options.length))
      for (const { id, declaredBy } of type.options)
        if (!homes.has(id) || type.symbol.declarations?.some((node) => node === declaredBy))
          homes.set(id, type)
  return homes
}

function sectionOf(type: OptionType, homes: ReadonlyMap<string, OptionType>): string[] {
  const byHome = Map.groupBy(type.options, ({ id }) => homes.get(id) as OptionType)
  const own = byHome.get(type) ?? []
  byHome.delete(type)
  // A type that takes all options of another is linked as a whole, and stands for the types that it includes.
  const bases: OptionType[] = []
  for (const home of [...byHome.keys()].toSorted((a, b) => b.options.length - a.options.length))
    if (includes(type, home.options) && !bases.some((base) => includes(base, home.options))) bases.push(home)
  const shared = [
    ...bases.map((base) => `- All options of ${linkTo(base)}`),
    ...[...byHome].flatMap(([home, options]) => {
      const others = options.filter((option) => !bases.some((base) => includes(base, [option])))
      if (others.length === 0) return []
      return `- ${listOf(others.map(({ name }) => inlineCode(name)))}, as in ${linkTo(home)}`
    }),
  ]
  return [
    `### ${type.heading}`,
    table(
      ['Option', 'Type', 'Meaning'],
      own.flatMap(({ rows }) => rows),
    ),
    shared.length === 0 ? '' : `${own.length === 0 ? 'It takes' : 'It also takes'}:\n\n${shared.join('\n')}`,
  ]
}

function includes(type: OptionType, options: readonly Option[]): boolean {
  return options.every(({ id }) => type.options.some((option) => option.id === id))
}

function linkTo({ heading }: OptionType): string {
  return `[${heading}](#${heading.toLowerCase().replaceAll(' ', '-')})`
}

function listOf(items: readonly string[]): string {
  return new Intl.ListFormat('en-GB').format(items)
}

/** Includes inherited options. Nested options with comments get rows of their own. */
function optionsOf(checker: ts.TypeChecker, type: ts.Type, prefix = ''): Option[] {
  return type.getProperties().flatMap((option) => {
    const node = option.declarations?.find(isPublic)
    if (node === undefined) return []
    const written = ts.isPropertySignature(node) ? node.type : undefined
    const nested = (written && ts.isUnionTypeNode(written) ? [...written.types] : [written]).find(
      (each) => each && ts.isTypeLiteralNode(each) && each.getText().includes('/**'),
    )
    const shown = written
      ? printer.printNode(ts.EmitHint.Unspecified, written, node.getSourceFile())
      : checker.typeToString(checker.getTypeOfSymbol(option))
    const name = prefix + option.name
    const row = [
      inlineCode(name) + (option.flags & ts.SymbolFlags.Optional ? '' : ' (required)'),
      inlineCode(shown.replace(/^Lenient<(.*)>$/, '$1').replaceAll(/readonly | \| undefined(?=;|$)/g, '')),
      commentOf(checker, option)
        .replaceAll(/\*example\*|```.*?```/gs, '')
        .replaceAll(/\s+/g, ' ')
        .trim(),
    ]
    const inner = nested ? optionsOf(checker, checker.getTypeAtLocation(nested), `${name}.`) : []
    return {
      id: `${node.getSourceFile().fileName}:${node.pos} ${row.join()}`,
      name,
      declaredBy: node.parent,
      rows: [row, ...inner.flatMap(({ rows }) => rows)],
    }
  })
}
