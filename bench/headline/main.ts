import { fileURLToPath } from 'node:url'
import { watchStolenTime } from '../stolen-time.ts'
import { type Command, parseCommand, usage } from './command.ts'
import { renewed } from './figures.ts'
import { headlines } from './headlines.ts'
import { busyShareNow } from './machine.ts'
import { measureApart } from './measure-apart.ts'
import { pagesOf, readFigures, save } from './pages.ts'
import { runSteps } from './run-steps.ts'

/** This file runs from `dist/bench/headline`. */
const root = fileURLToPath(new URL('../../..', import.meta.url))
const program = new URL('./measuring-process.js', import.meta.url)

function read(args: readonly string[]): Command {
  try {
    const command = parseCommand(args)
    // Pages that cannot be written are found now, not after a long run.
    if (command.writes) pagesOf(root, headlines, readFigures(root))
    return command
  } catch (error) {
    process.stderr.write(`${(error as Error).message}\n\n${usage}`)
    return process.exit(2)
  }
}

const given = process.argv.slice(2)
if (given.includes('--help')) {
  process.stdout.write(usage)
  process.exit(0)
}
const command = read(given)
if (command.steps.length === 0) save(root, headlines, readFigures(root))
const isMet = await runSteps(command, {
  measure: ({ name, args, limitMs }) => measureApart(program, [name, ...args], limitMs),
  busyShare: busyShareNow,
  watchStolenTime,
  save: (name, outcome) => save(root, headlines, renewed(readFigures(root), name, outcome)),
  print: (text) => process.stdout.write(text),
})
process.exitCode = isMet ? 0 : 1
