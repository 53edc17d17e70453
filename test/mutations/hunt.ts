import { existsSync, readFileSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { performance } from 'node:perf_hooks'
import { build } from 'rolldown'
import type { Level } from '../levels/level.ts'
import { Child } from '../processes/support/child.ts'
import { packageFolder } from '../processes/support/package-folder.ts'
import type { Mutation } from './mutation.ts'
import type { SourceCopy } from './plant.ts'

/** What came of one planted mistake. */
export interface Hunt {
  readonly mutation: Mutation
  readonly seconds: number
  /** Which the simulator has run, up to the first that broke an invariant. */
  readonly seeds: number
  /** The first invariant to break. */
  readonly invariant?: string
  /** Of the test that is to find it. */
  readonly failedTests: number
}

type Catch = Omit<Hunt, 'mutation' | 'seconds'>

interface Sweep {
  readonly seeds: number
  readonly failed: readonly { readonly seed: number; readonly violation: { readonly invariant: string } }[]
}

export interface HunterOptions {
  /** Of the simulator, for each mutant. */
  readonly maxSeeds: number
  /** At which the tests run. */
  readonly level: Level
}

/** Hunts mutants in one copy of the sources. A failure counts only if the same test or seed passes without the mutant. */
export class Hunter {
  readonly #copy: SourceCopy
  readonly #options: HunterOptions
  /** The tests that have passed in the unchanged copy. */
  readonly #sound = new Set<string>()

  constructor(copy: SourceCopy, options: HunterOptions) {
    this.#copy = copy
    this.#options = options
  }

  /** Runs the test that the mutant names, or else the simulator. Rejects when either gives no answer, or fails anyway. */
  async hunt(mutation: Mutation): Promise<Hunt> {
    const { test } = mutation
    const startedMs = performance.now()
    try {
      const caught = await (test === undefined ? this.#bySimulator(mutation) : this.#byTest(mutation, test))
      return { mutation, seconds: (performance.now() - startedMs) / 1_000, ...caught }
    } catch (error) {
      throw new Error(`${mutation.name}: ${(error as Error).message}`, { cause: error })
    }
  }

  async #bySimulator(mutation: Mutation): Promise<Catch> {
    const { folder } = this.#copy
    await this.#copy.withMutant(mutation, () => bundle(folder))
    const { seeds, failed } = await simulate(folder, mutation, `1..${this.#options.maxSeeds}`)
    const [first] = failed
    if (first === undefined) return { seeds, failedTests: 0 }
    const without = await simulate(packageFolder, mutation, `${first.seed}..${first.seed}`)
    if (without.failed.length > 0) throw new Error(`seed ${first.seed} fails without the mutant`)
    return { seeds, failedTests: 0, invariant: first.violation.invariant }
  }

  async #byTest(mutation: Mutation, test: string): Promise<Catch> {
    const filter = [join('src', test), ...(mutation.title === undefined ? [] : ['-t', mutation.title])]
    const name = filter.join(' ')
    if (!this.#sound.has(name) && !(await this.#runTests(filter)).isPassed)
      throw new Error(`${name} fails without the mutant`)
    this.#sound.add(name)
    const { failedTests } = await this.#copy.withMutant(mutation, () => this.#runTests(filter))
    return { seeds: 0, failedTests }
  }

  async #runTests(filter: readonly string[]): Promise<{ isPassed: boolean; failedTests: number }> {
    const { folder } = this.#copy
    const report = join(folder, 'report.json')
    rmSync(report, { force: true })
    const child = Child.script(
      join(folder, 'node_modules', 'vitest', 'vitest.mjs'),
      ['run', '--bail', '1', '--reporter', 'json', '--outputFile', report, ...filter],
      { cwd: folder, env: { ALTHING_TEST_LEVEL: this.#options.level } },
    )
    const { code } = await child.ended
    const counts = existsSync(report)
      ? (JSON.parse(readFileSync(report, 'utf8')) as { numPassedTests: number; numFailedTests: number })
      : undefined
    // A file that does not even load has no tests: that is a mistake in the table, and none that was found.
    if (counts === undefined || counts.numPassedTests + counts.numFailedTests === 0)
      throw new Error(`the tests gave no answer:\n${child.errors}`)
    return { isPassed: code === 0, failedTests: counts.numFailedTests }
  }
}

/** Only the command, without its packages: the whole build takes longer than most hunts. */
async function bundle(folder: string): Promise<void> {
  await build({
    input: join(folder, 'src', 'programs', 'command', 'main.ts'),
    platform: 'node',
    external: /^(?![./]|\w:)/,
    output: { dir: join(folder, 'dist', 'src', 'cli'), format: 'esm', cleanDir: true },
  })
}

async function simulate(
  folder: string,
  { recipe, protocol, clusterProtocol, judge }: Mutation,
  seeds: string,
): Promise<Sweep> {
  const child = Child.script(join(folder, 'dist', 'src', 'cli', 'main.js'), [
    ...['sim', recipe ?? 'store', '--faults', 'all', '--jobs', '1', '--stop-on-first', '--json'],
    ...['--seeds', seeds],
    ...(protocol === undefined ? [] : ['--protocol', protocol]),
    ...(clusterProtocol === undefined ? [] : ['--cluster-protocol', clusterProtocol]),
    ...(judge === undefined ? [] : ['--judge', judge]),
  ])
  await child.ended
  const line = child.lines.find((each) => each.startsWith('{"seeds"'))
  if (line === undefined) throw new Error(`the simulator gave no answer:\n${child.errors}`)
  return JSON.parse(line) as Sweep
}
