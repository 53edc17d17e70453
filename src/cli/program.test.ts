import { readFileSync } from 'node:fs'
import type { Command } from 'commander'
import { describe, expect, test } from 'vitest'
import { commandLoaders, createProgram, withOverview } from './program.ts'

const page = ['command-line', 'cluster-commands', 'operator-commands', 'block-commands']
  .map((name) => readFileSync(new URL(`../../docs/blocks/${name}.md`, import.meta.url), 'utf8'))
  .join('')

/** What every command takes, or every one that talks to a cluster: said once on the page. */
const common = ['--help', '--version', '--url', '--json']

function commandsOf(command: Command, path: readonly string[] = []): { path: string; command: Command }[] {
  return command.commands.flatMap((each) => {
    const name = [...path, each.name()]
    return [{ path: name.join(' '), command: each }, ...commandsOf(each, name)]
  })
}

/** The commands that follow from what a block declares describe themselves. */
const written = Object.keys(commandLoaders)
const commands = commandsOf(await createProgram()).filter(({ path }) =>
  written.includes(path.split(' ')[0] ?? ''),
)

/** By command as the page names it, `` `member add` ``: the rest of its row. A row may name several. */
const rows = new Map(
  [...page.matchAll(/^\| (`[a-z][^|]*`) \| (.+) \|$/gm)].flatMap(([, names, text]) =>
    [...(names as string).matchAll(/`([^`]+)`/g)].map(([, name]) => [name as string, text as string]),
  ),
)

describe('the page of the command', () => {
  test('has a row for each command that does something, and for no other', () => {
    const leaves = commands.filter(({ command }) => isAction(command)).map(({ path }) => path)
    expect([...rows.keys()].toSorted()).toEqual(leaves.toSorted())
  })

  test.each(commands.filter(({ command }) => isAction(command)))(
    'names every flag and argument of $path',
    ({ path, command }) => {
      const flags = command.options.map(({ long }) => long ?? '').filter((flag) => !common.includes(flag))
      const names = command.registeredArguments.map((argument) => argument.name().toUpperCase())
      const row = rows.get(path) ?? ''
      const shared = [...row.matchAll(/\[([^\]]*flags[^\]]*)\]/g)].map(([, heading]) =>
        sectionOf(heading as string),
      )
      expect([...flags, ...names].filter((name) => !`${row}${shared.join('')}`.includes(name))).toEqual([])
    },
  )

  test('names no flag that does not exist', () => {
    const known = new Set(commands.flatMap(({ command }) => command.options.map(({ long }) => long)))
    const named = [...page.matchAll(/(?<![\w-])--[a-z][a-z-]+/g)].map(([flag]) => flag)
    const foreign = ['--help', '--full']
    expect(named.filter((flag) => !known.has(flag) && !foreign.includes(flag))).toEqual([])
  })
})

test.each([
  ['queues', 'queues list'],
  ['tx --json', 'tx list --json'],
  ['compute --url memory:', 'compute status --url memory:'],
  ['config', 'config list'],
  ['queues --help', 'queues --help'],
  ['queues lst', 'queues lst'],
  ['locks', 'locks'],
])('althing %s runs %s', async (typed, run) => {
  expect(withOverview(await createProgram(), typed.split(' ')).join(' ')).toBe(run)
})

/** What several commands share: a section that their rows link to, by its heading. */
function sectionOf(heading: string): string {
  const found = page.split(/^## /m).find((section) => section.toLowerCase().startsWith(`${heading}\n`))
  if (found === undefined) throw new Error(`the pages of the command have no section "${heading}"`)
  return found
}

/** Not one that only holds others. */
function isAction(command: Command): boolean {
  return (
    [command.registeredArguments, command.options].some(({ length }) => length > 0) ||
    command.commands.length === 0
  )
}
