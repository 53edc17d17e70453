import { setTimeout as realSleep } from 'node:timers/promises'
import * as current from 'althing'
import { lateModule } from '../../../src/core/base/late-module.ts'
import { simulate, sleep, type TestBed } from '../../../src/core/block/test-bed.test-support.ts'
import type { World } from '../../../src/core/contracts/world.ts'
import { importOf, moduleOf, type Skipping } from '../../conformance/last-release.test-support.ts'

type Release = Pick<typeof current, 'open'>

/** A simulated process that runs the real code of one release. */
export interface Instance {
  readonly althing: current.Althing
  /** Its warnings and errors, with their fields. */
  readonly logged: string[]
  crash(): void
}

export interface Fleet {
  readonly world: World
  /** Starts a process of the other release, or of this one. */
  start(this: void, side: 'old' | 'new', options?: current.OpenOptions): Promise<Instance>
}

let instances = 0

/** Simulates a node of this release, and clients of this and another release. */
export async function simulateBeside(
  commit: string,
  context: Skipping,
  body: (fleet: Fleet) => Promise<void>,
): Promise<void> {
  const old = await importOf(commit, context)
  const { isModuleLoading } = await moduleOf<{ isModuleLoading(this: void): boolean }>(
    commit,
    context,
    'core/base/late-module.js',
  )
  const untilLoaded = async (): Promise<void> => {
    while (isModuleLoading()) await realSleep(1)
  }
  await simulate(({ world }, bed) => {
    // The simulator stops its clock only for the modules that this release loads.
    bed.spawn('loader', async (app) => {
      for (;;) {
        await sleep(app.world, 20)
        if (isModuleLoading()) await lateModule(untilLoaded)
      }
    })
    return body({
      world,
      start: (side, options) => startInstance(bed, side === 'old' ? old : current, options),
    })
  })
}

function startInstance(
  bed: TestBed,
  { open }: Release,
  options: current.OpenOptions = {},
): Promise<Instance> {
  const name = `instance-${++instances}`
  const logged: string[] = []
  const log = (level: string, message: string, fields?: object): void => {
    if (level === 'warn' || level === 'error') logged.push(`${message} ${JSON.stringify(fields)}`)
  }
  return new Promise((resolve) => {
    bed.spawn(name, async ({ world }) => {
      const althing = await open('althing://node:7400', { ...options, world: { ...world, logger: { log } } })
      resolve({ althing, logged, crash: () => bed.process(name).crash() })
    })
  })
}
