// The references of commands and ports, from the definitions behind `althing --help`.
import { type Command, Help } from 'commander'
import { fenced, inlineCode, paragraphs, table } from './markup.ts'

const help = new Help()

/** Details that are too long for the help, by command. */
export const commandNotes: Readonly<Record<string, string>> = {
  'althing node':
    'Give every node the same `--heartbeat` and `--election-timeout`. To listen beyond loopback, a node needs `--secret-file` or the TLS flags. The log of a large store may grow to four times the snapshot threshold.',
  'althing del': '`--json` also skips the confirmation.',
  'althing doctor':
    "On another engine, it reports that engine's guarantees and speed. It writes one key and deletes it.",
  'althing check replicas': 'By default, it compares all groups except those of topics and shards.',
  'althing id new': 'The kinds `uuid-v7`, `uuid-v4` and `ulid` need no store.',
}

export function commandsBelow(command: Command): Command[] {
  return command.commands.flatMap((each) => [each, ...commandsBelow(each)])
}

export function nameOf(command: Command): string {
  return command.parent === null ? command.name() : `${nameOf(command.parent)} ${command.name()}`
}

/** A flag that this many commands share is described once. */
const commonFrom = 25

function flagsOf(command: Command): string[][] {
  return command.options
    .filter(({ hidden }) => !hidden)
    .map((each) => [inlineCode(each.flags), help.optionDescription(each)])
}

/** Descriptions, by flag. */
function commonFlags(commands: readonly Command[]): Map<string, string> {
  const uses = new Map<string, number>()
  const common = new Map<string, string>()
  for (const [flag = '', text = ''] of commands.flatMap(flagsOf)) {
    uses.set(flag + text, (uses.get(flag + text) ?? 0) + 1)
    if (uses.get(flag + text) === commonFrom && !common.has(flag)) common.set(flag, text)
  }
  return common
}

export function commandReference(program: Command): string {
  const commands = commandsBelow(program)
  const common = commonFlags(commands)
  const isCommon = ([flag = '', text]: readonly string[]): boolean => common.get(flag) === text
  const sections = commands.flatMap((command) => {
    const flags = flagsOf(command)
    const rows = [
      ...help
        .visibleArguments(command)
        .map((each) => [inlineCode(each.name()), help.argumentDescription(each)]),
      ...flags.filter((row) => !isCommon(row)),
    ]
    const shared = flags
      .filter(isCommon)
      .map(([flag]) => flag)
      .join(', ')
    const epilogue = epilogueOf(command)
    return [
      `${command.parent === program ? '##' : '###'} ${nameOf(command)}`,
      `${command.description().replace(/^./, (first) => first.toUpperCase())}.`,
      fenced('text', help.commandUsage(command)),
      table(['Argument or flag', 'Meaning'], rows),
      shared && `Common flags: ${shared}.`,
      commandNotes[nameOf(command)],
      epilogue && fenced('text', epilogue),
    ]
  })
  return paragraphs(['## Common flags', table(['Flag', 'Meaning'], [...common]), ...sections])
}

/** Commander reveals the text of `addHelpText` only by printing it. */
function epilogueOf(command: Command): string {
  let printed = ''
  command
    .configureOutput({
      writeOut: (text) => {
        printed += text
      },
    })
    .outputHelp()
  return printed.replace(command.helpInformation(), '').trim()
}

export function portReference(program: Command): string {
  const listener = /^--(?!address|advertise)\S+ <address>|\bport\b/
  const rows = program.commands.flatMap((command) =>
    command.options
      .filter(({ flags }) => listener.test(flags))
      .map((option) => [
        `[${nameOf(command)}](commands.md#althing-${command.name()})`,
        inlineCode(option.long ?? option.flags),
        help.optionDescription(option),
      ]),
  )
  return paragraphs(['## All listeners', table(['Command', 'Flag', 'Purpose and default'], rows)])
}
