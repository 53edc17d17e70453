// One run of checks and tests: prints a line for each part as it ends, and the totals at the end.
import { chmodSync, mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import path from 'node:path'
import { enginesLine, notTestedLines } from './not-tested.mjs'
import { capture, during, line, seconds } from '../run.mjs'
import { commandOf } from './suites.mjs'
import { inTree } from '../tree.mjs'

/** Tests that passed, and what nodes log in good times. */
const noise = /^( *[✓↓]|\{"level":30,).*\n/gm

/** The times of the last whole run at the CI level, which `npm run test:levels` reads. */
export const ciTimesFile = inTree('.cache/ci-times.json')

/** The failures of the current run, as they happen. */
const failuresFile = inTree('.cache/test-failures.txt')

export class TestRun {
  #level
  #startedMs = Date.now()
  #scratch = mkdtempSync(path.join(tmpdir(), 'althing-'))
  #results = []

  /** @param {'quick' | 'ci' | 'long'} level */
  constructor(level) {
    this.#level = level
    mkdirSync(inTree('.cache'), { recursive: true })
    writeFileSync(failuresFile, '')
    // Tests keep their temporary folders in here. Some servers run as another user, and must reach theirs.
    chmodSync(this.#scratch, 0o755)
    process.once('exit', () => rmSync(this.#scratch, { recursive: true, force: true, maxRetries: 3 }))
  }

  /** A part that counts as one test. `run` throws, or may resolve with a command's code and output. Resolves with whether it passed. */
  async check(name, run) {
    const startedMs = Date.now()
    const { code, output } = (await run().catch((error) => ({ code: 1, output: error.message }))) ?? {
      code: 0,
    }
    this.#report(name, { passed: code === 0 ? 1 : 0, failed: code === 0 ? 0 : 1, output }, startedMs)
    return code === 0
  }

  /** A suite of suites.mjs. */
  async suite(suite) {
    const { name } = suite
    const startedMs = Date.now()
    const file = path.join(this.#scratch, `${name}.json`)
    const { args, env } = commandOf(suite)
    const settings = {
      ALTHING_TEST_LEVEL: this.#level,
      ALTHING_TEST_COUNTS: file,
      ALTHING_TEST_FAILURES: failuresFile,
      TMPDIR: this.#scratch,
      NO_COLOR: '1',
    }
    const { code, output } = await during(name, () =>
      capture(process.execPath, args, { env: { ...env, ...settings } }),
    )
    this.#report(name, { ...counted(file, code), output: output.replaceAll(noise, '') }, startedMs)
  }

  /** Prints the summary, whose last line is `N passed, N failed`. Returns the exit code. */
  finish(leftOut, { isWhole = false } = {}) {
    const all = (field) => this.#results.flatMap((result) => result[field] ?? [])
    const sum = (field) => all(field).reduce((total, each) => total + each, 0)
    const times = all('times').sort((a, b) => b.ms - a.ms)
    const text = JSON.stringify(times, undefined, 1)
    writeFileSync(inTree('.cache/test-times.json'), text)
    if (isWhole && this.#level === 'ci') writeFileSync(ciTimesFile, text)
    for (const { file, ms } of times.slice(0, 5)) line(`Slowest: ${file}, ${seconds(ms)}`)
    if (this.#level !== 'quick') sayCoverage(all('notTested'), all('engines'))
    if (leftOut !== undefined) line(`Left out: ${leftOut}`)
    for (const each of all('failures').slice(0, 20)) line(`Failed: ${each}`)
    line(`Total time ${seconds(Date.now() - this.#startedMs)}`)
    line(`${sum('passed')} passed, ${sum('failed')} failed`)
    return sum('failed') === 0 ? 0 : 1
  }

  #report(name, result, startedMs) {
    const { passed, failed, skipped, output, failures = [] } = result
    const counts = `${passed} passed, ${failed} failed${skipped ? `, ${skipped} skipped` : ''}`
    const verdict = failed === 0 ? 'ok' : 'FAILED'
    line(`${name.padEnd(16)}${verdict.padEnd(8)}${seconds(Date.now() - startedMs).padStart(8)}  ${counts}`)
    if (failed > 0) line(output)
    this.#results.push({ ...result, failures: failed > 0 && failures.length === 0 ? [name] : failures })
  }
}

/** The counts that vitest left behind. A run that ended badly without a failed test counts as one failure. */
function counted(file, code) {
  try {
    const counts = JSON.parse(readFileSync(file, 'utf8'))
    return { ...counts, failed: code !== 0 && counts.failed === 0 ? 1 : counts.failed }
  } catch {
    return { passed: 0, failed: 1 }
  }
}

function sayCoverage(notTested, enginesOfSuites) {
  for (const each of notTestedLines(notTested)) line(`Not tested: ${each}`)
  const engines = {}
  for (const [engine, passed] of enginesOfSuites.flatMap(Object.entries))
    engines[engine] = (engines[engine] ?? 0) + passed
  const text = enginesLine(engines)
  if (text !== undefined) line(text)
}
