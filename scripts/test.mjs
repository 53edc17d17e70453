// `npm test`: checks and tests from a fresh checkout, the quickest first. With `CI=true` it runs everything, otherwise the
// selection marked `quick` in suites.mjs. The last line is `N passed, N failed`.
import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import path from 'node:path'
import { checks } from './checks.mjs'
import { ltsNode, ltsVersion } from './lts-node.mjs'
import { enginesLine, notTestedLines } from './not-tested.mjs'
import { build, install } from './prepare.mjs'
import { capture, during, line, seconds } from './run.mjs'
import { programs, provide } from './servers.mjs'
import { quickPrograms, suites, unitOfRuntime, wholeRun } from './suites.mjs'
import { inTree } from './tree.mjs'

const isQuick = process.env.CI !== 'true'
const total = { passed: 0, failed: 0 }
const notTested = []
const failures = []
const times = []
const results = []
const engines = {}
const scratch = mkdtempSync(path.join(tmpdir(), 'althing-test-'))
const startedMs = Date.now()

function report(name, result, partStartedMs) {
  times.push(...(result.times ?? []))
  results.push(...(result.results ?? []))
  total.passed += result.passed
  total.failed += result.failed
  const skipped = result.skipped ? `, ${result.skipped} skipped` : ''
  const verdict = result.failed === 0 ? 'ok' : 'FAILED'
  const counts = `${result.passed} passed, ${result.failed} failed${skipped}`
  line(`${name.padEnd(16)}${verdict.padEnd(8)}${seconds(Date.now() - partStartedMs).padStart(8)}  ${counts}`)
  if (result.failed === 0) return
  process.stdout.write(`${result.output}\n`)
  failures.push(...(result.failures?.length > 0 ? result.failures.map((each) => `${name}, ${each}`) : [name]))
}

async function part(name, run) {
  const partStartedMs = Date.now()
  report(name, await run(), partStartedMs)
}

/** A part that either holds or does not: counted as one. */
async function check(name, run) {
  await part(name, async () => {
    const { code, output } = await during(name, run)
    return code === 0 ? { passed: 1, failed: 0, output } : { passed: 0, failed: 1, output }
  })
}

/** What the parts after it need: says itself what it does. Resolves with whether it succeeded. */
async function preparation(name, run) {
  let isDone = true
  await part(name, async () => {
    try {
      await run()
      return { passed: 1, failed: 0 }
    } catch (error) {
      isDone = false
      return { passed: 0, failed: 1, output: error.message }
    }
  })
  return isDone
}

/** Suites that run at the same time. */
async function together(group) {
  const names = group.map(({ name }) => name).join(', ')
  await during(names, () => Promise.all(group.map((each) => suite(each))))
}

async function suite({ name, args, node = process.execPath, niceness }) {
  await part(name, async () => {
    const file = path.join(scratch, `${name.replaceAll(' ', '-')}.json`)
    const command = [inTree('node_modules/vitest/vitest.mjs'), 'run', ...args]
    const reporters = ['--reporter=default', '--reporter=./scripts/count-reporter.mjs']
    const { code, output } = await capture(node, [...command, ...reporters], {
      env: { ...process.env, ALTHING_TEST_COUNTS: file, NO_COLOR: '1' },
      niceness,
    })
    return counted(file, code, withoutPassed(output))
  })
}

function withoutPassed(output) {
  return output
    .split('\n')
    .filter((each) => !/^\s*[✓↓]/.test(each))
    .join('\n')
}

/** The counts that the run left behind. A run that ended badly without a failed test to show for it counts as one failure. */
function counted(file, code, output) {
  try {
    const { notTested: leftOut, engines: met, ...counts } = JSON.parse(readFileSync(file, 'utf8'))
    notTested.push(...notTestedLines(leftOut))
    for (const [engine, passed] of Object.entries(met)) engines[engine] = (engines[engine] ?? 0) + passed
    return { ...counts, failed: code !== 0 && counts.failed === 0 ? 1 : counts.failed, output }
  } catch {
    return { passed: 0, failed: 1, output }
  }
}

/** What it leaves out is said at the end. */
async function quickSuites() {
  for (const { name, quick } of suites) {
    notTested.push(`${name}: ${quick?.leavesOut ?? 'all'} (left out of the quick run)`)
    if (quick !== undefined) await together([{ name, args: quick.args }])
  }
}

async function allSuites() {
  const { front, behind } = wholeRun()
  const inBackground = (async () => {
    for (const each of behind) await suite({ ...each, niceness: 7 })
  })()
  for (const group of front) await together(group)
  await onOtherRuntime()
  await during(behind.map(({ name }) => name).join(', '), () => inBackground)
}

async function onOtherRuntime() {
  const name = `unit, Node ${ltsVersion.split('.')[0]}`
  const node = await ltsNode()
  if (node === undefined) notTested.push(`${name}: its binary could not be fetched`)
  else await together([{ name, args: unitOfRuntime, node }])
}

async function everything() {
  if (!(await preparation('install', install))) return
  for (const each of checks.filter(({ needsBuild }) => !needsBuild)) await check(each.name, each.run)
  if (!(await preparation('build', build))) return
  for (const each of checks.filter(({ needsBuild }) => needsBuild)) await check(each.name, each.run)
  const missing = await provide(programs.filter(({ command }) => !isQuick || quickPrograms.includes(command)))
  notTested.push(
    ...missing.map(
      (each) =>
        `${each.for}: ${each.command} is not on PATH (${each.debianPackage ?? `${each.condaPackage} of conda-forge`})`,
    ),
  )
  await (isQuick ? quickSuites() : allSuites())
}

const howToRunAll = 'Everything, in up to an hour: CI=true npm test'
if (isQuick) line(`Quick run. ${howToRunAll}`)
try {
  await everything()
} finally {
  rmSync(scratch, { recursive: true, force: true })
}
// For `npm run promises`.
mkdirSync(inTree('.cache'), { recursive: true })
writeFileSync(inTree('.cache/test-results.json'), JSON.stringify(results))
for (const { file, ms } of times.sort((a, b) => b.ms - a.ms).slice(0, isQuick ? 5 : 15))
  line(`Slowest: ${file}, ${seconds(ms)}`)
for (const each of notTested) line(`Not tested: ${each}`)
const ofEngines = enginesLine(engines)
if (ofEngines !== undefined) line(ofEngines)
if (isQuick) line(`This was the quick run. ${howToRunAll}`)
for (const each of failures.slice(0, 20)) line(`Failed: ${each}`)
line(`Total time ${seconds(Date.now() - startedMs)}`)
line(`${total.passed} passed, ${total.failed} failed`)
process.exit(total.failed === 0 ? 0 : 1)
