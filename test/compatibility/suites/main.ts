// `npm run releases`: runs each release's own examples and tests of public behaviour against the current build.
import { join } from 'node:path'
import { Command, Option } from 'commander'
import { packageFolder } from '../../processes/support/package-folder.ts'
import { releaseHistory } from '../release-history.ts'
import { breaksAmong, exceptionFor } from './exceptions.ts'
import { publicTests } from './public-tests.ts'
import { ReleaseTree } from './release-tree.ts'
import type { Outcome } from './reporter.ts'
import { runTests } from './run-tests.ts'

const commits = releaseHistory.map(({ commit }) => commit)
const program = new Command('npm run releases --')
  .description("Run each release's examples and tests of public behaviour against the current build.")
  .argument('[files...]', 'run only the test files whose paths contain one of these')
  .addOption(new Option('--release <commit>', 'run only this release').choices(commits))
  .option('--list', 'print the selected files instead of running them')
  .parse()
const options = program.opts<{ release?: string; list?: boolean }>()

const print = (line: string): void => void process.stdout.write(`${line}\n`)
const isChosen = (file: string): boolean =>
  program.args.length === 0 || program.args.some((part) => file.includes(part))

function report(commit: string, outcomes: readonly Outcome[]): void {
  const inState = (state: Outcome['state']) => outcomes.filter((outcome) => outcome.state === state)
  const [passed, failed] = [inState('passed'), inState('failed')]
  const breaks = breaksAmong(commit, outcomes)
  for (const { file, name, error = '' } of breaks) print(`FAIL ${commit} ${file} > ${name}\n${error}\n`)
  for (const outcome of passed)
    if (exceptionFor(commit, outcome))
      print(`Passed despite its exception: ${outcome.file} > ${outcome.name}`)
  const excepted = (reason: string) =>
    failed.filter((outcome) => reason in (exceptionFor(commit, outcome) ?? {})).length
  print(
    `${commit}: ${passed.length + failed.length} ran, ${passed.length} passed, ${breaks.length} broke, ${inState('skipped').length} skipped. ` +
      `Exceptions: ${excepted('corrects')} wrong results, ${excepted('accepts')} lifted refusals, ${excepted('wording')} wording, ${excepted('internal')} internals.`,
  )
  if (breaks.length > 0) process.exitCode = 1
}

let selected = 0
for (const release of releaseHistory) {
  const { commit } = release
  if (commit !== (options.release ?? commit)) continue
  const folder = join('.cache', 'releases', commit)
  const tree = new ReleaseTree(commit, join(packageFolder, folder))
  const files = publicTests(tree).filter(isChosen)
  selected += files.length
  if (options.list) for (const file of files) print(`${commit} ${file}`)
  else if (files.length > 0) {
    print(`${commit}: running ${files.length} files, with output in ${join(folder, 'vitest.log')}`)
    await tree.link()
    report(commit, await runTests(release, tree, files))
  }
}
if (selected === 0)
  program.error(`No selected test file matches ${program.args.join(', ')}. --list prints them all.`)
