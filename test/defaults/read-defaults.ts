// Reads the defaults from the code: finds each fallback, follows its value back to a public option or a flag, and evaluates it.
import { basename } from 'node:path'
import type { Command } from 'commander'
import ts from 'typescript-5'
import { DefaultsList } from './defaults-list.ts'
import { distantDefaults, namedValue, notFound } from './distant-defaults.ts'
import { fallbacksAt } from './fallbacks.ts'
import { flagKey, Origins } from './origins.ts'
import { PublicOptions } from './public-options.ts'
import { ValueFlow } from './value-flow.ts'
import { unknown, valueText } from './value-text.ts'

/** These only pass an absence on. */
const empty = new Set(['undefined', 'null', '{}', '[]', '""', unknown])

/** The only nodes that can hold a default or pass an option on. */
const kinds = new Set([
  ts.SyntaxKind.BinaryExpression,
  ts.SyntaxKind.BindingElement,
  ts.SyntaxKind.CallExpression,
  ts.SyntaxKind.ConditionalExpression,
  ts.SyntaxKind.NewExpression,
  ts.SyntaxKind.Parameter,
  ts.SyntaxKind.PropertyAssignment,
  ts.SyntaxKind.SpreadAssignment,
  ts.SyntaxKind.VariableDeclaration,
])

/** Sorted lines of `option = default`. `entries` are the files whose exports are public. */
export function readDefaults(program: ts.Program, entries: readonly string[], command: Command): string[] {
  const checker = program.getTypeChecker()
  const sources = program.getSourceFiles().filter((file) => !file.isDeclarationFile)
  const options = new PublicOptions(
    checker,
    sources,
    entries.map((file) => program.getSourceFile(file) as ts.SourceFile),
  )
  const nodes: ts.Node[] = []
  const collect = (node: ts.Node): void => {
    if (kinds.has(node.kind)) nodes.push(node)
    node.forEachChild(collect)
  }
  for (const file of sources) if (!file.fileName.includes('/sim/')) collect(file)
  const flow = new ValueFlow(checker, nodes)
  const fallbacks = nodes.flatMap((node) => fallbacksAt(checker, node).map((each) => ({ ...each, node })))
  const list = new DefaultsList()
  for (const name of options.names.values()) list.declare(name)
  for (const [name, node] of options.tables) list.add(name, valueText(flow, { node, path: [] }), '')
  const origins = new Origins(checker, flow, options, addFlags(list, command, command.name()))
  for (const { given, otherwise, node } of fallbacks) {
    const text = typeof otherwise === 'boolean' ? String(otherwise) : valueText(flow, otherwise)
    if (!empty.has(text)) for (const name of origins.of(given)) list.add(name, text, areaOf(node))
  }
  addDistantDefaults(list, flow, nodes)
  return list.lines()
}

function addDistantDefaults(list: DefaultsList, flow: ValueFlow, nodes: readonly ts.Node[]): void {
  const named = nodes.flatMap((node) => namedValue(node) ?? [])
  for (const [place, options] of Object.entries(distantDefaults)) {
    const [area = '', holder, ...path] = place.split(/[ .]/)
    const texts = named
      .filter(
        ({ name, node }) =>
          name === holder && [areaOf(node), basename(node.getSourceFile().fileName, '.ts')].includes(area),
      )
      .map(({ node }) => valueText(flow, { node, path }))
      .filter((text) => !empty.has(text))
    for (const name of options)
      for (const text of texts.length > 0 ? texts : [notFound]) list.add(name, text, area)
  }
}

/** The block, engine or layer. */
function areaOf(node: ts.Node): string {
  return (
    /.*\/src\/(?:(?:blocks|engines|interop)\/(?=.*\/))?([^/]+)/.exec(node.getSourceFile().fileName)?.[1] ?? ''
  )
}

/** Returns the name of each flag and optional argument, by {@link flagKey}. */
function addFlags(
  list: DefaultsList,
  command: Command,
  typed: string,
  flags = new Map<string, string>(),
): Map<string, string> {
  const inputs = [
    ...command.registeredArguments
      .filter(({ required }) => !required)
      .map((each) => ({ each, shown: `[${each.name()}]`, field: each.name() })),
    ...command.options
      .filter(({ mandatory }) => !mandatory)
      .map((each) => ({ each, shown: each.long, field: each.attributeName() })),
  ]
  for (const { each, shown, field } of inputs) {
    // Nearly every command has these.
    const isCommon = ['--url', '--json', '--accept'].includes(shown ?? '') && each.defaultValue === undefined
    const name = `${isCommon ? 'althing *' : typed} ${shown}`
    list.declare(name)
    if (each.defaultValue !== undefined) list.add(name, JSON.stringify(each.defaultValue), '')
    else if (!isCommon) flags.set(flagKey(command.description(), field), name)
  }
  for (const each of command.commands) addFlags(list, each, `${typed} ${each.name()}`, flags)
  return flags
}
