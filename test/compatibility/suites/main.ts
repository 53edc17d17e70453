// `npm run releases`: runs the programs of the newest release's manual against the current build, with that release's tests.
import { join } from 'node:path'
import { Command } from 'commander'
import { packageFolder } from '../../processes/support/package-folder.ts'
import { newestRelease } from '../release-history.ts'
import { quickExamples, slowExamples } from './example-tests.ts'
import { ReleaseTree } from './release-tree.ts'
import type { Outcome } from './reporter.ts'
import { runTests } from './run-tests.ts'

const program = new Command('npm run releases --')
  .description("Run the programs of the newest release's manual against the current build.")
  .argument('[files...]', 'run only the test files whose paths contain one of these')
  .option('--list', 'print the selected files instead of running them')
  .parse()

const print = (line: string): void => void process.stdout.write(`${line}\n`)
const isChosen = (file: string): boolean =>
  program.args.length === 0 || program.args.some((part) => file.includes(part))

const selections = [quickExamples, ...slowExamples]
  .map((selection) => ({ ...selection, files: selection.files.filter(isChosen) }))
  .filter(({ files }) => files.length > 0)
if (selections.length === 0)
  program.error(`No selected test file matches ${program.args.join(', ')}. --list prints them all.`)

async function run(commit: string): Promise<void> {
  const folder = join('.cache', 'releases', commit)
  print(`${commit}: running its examples, with output in ${join(folder, 'vitest.log')}`)
  const tree = new ReleaseTree(commit, join(packageFolder, folder))
  await tree.link()
  const outcomes: Outcome[] = []
  for (const selection of selections) outcomes.push(...(await runTests(tree, selection)))
  const inState = (state: Outcome['state']) => outcomes.filter((outcome) => outcome.state === state)
  const failed = inState('failed')
  for (const { file, name, error = '' } of failed) print(`FAIL ${file} > ${name}\n${error}\n`)
  print(`${commit}: ${inState('passed').length} passed, ${failed.length} failed.`)
  if (failed.length > 0) process.exitCode = 1
}

if (program.opts<{ list?: boolean }>().list) print(selections.flatMap(({ files }) => files).join('\n'))
else await run(newestRelease.commit)
