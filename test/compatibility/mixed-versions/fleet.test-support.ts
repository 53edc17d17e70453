import { pathToFileURL } from 'node:url'
import { test } from 'vitest'
import { QueueService } from '../../../src/blocks/queues/queue-service.ts'
import { type App, simulate } from '../../../src/core/block/test-bed.test-support.ts'
import { cachedRelease } from '../../processes/support/previous-release.ts'

export type Version = 'old' | 'new'

/** A simulated process that runs the real queues of one version. */
export interface Instance extends App {
  readonly version: Version
  readonly queues: QueueService
  crash(): void
}

export interface Fleet extends App {
  start(this: void, version: Version): Promise<Instance>
}

const release = await cachedRelease('9de544b')

/** Runs version 0.1.0 beside this one in the simulator. */
export function testFleet(title: string, body: (fleet: Fleet) => Promise<void>, seed = 1): void {
  test(title, async ({ skip }) => {
    if ('missing' in release) return skip(release.missing)
    const entry = new URL('messaging/index.js', pathToFileURL(release.entry))
    const old = (await import(entry.href)) as { readonly QueueService: typeof QueueService }
    let count = 0
    await simulate(async (app, bed) => {
      const start = (version: Version): Promise<Instance> =>
        new Promise((resolve) => {
          const name = `${version}-${++count}`
          bed.spawn(name, async (own) => {
            const queues = new (version === 'old' ? old.QueueService : QueueService)({ ...own, ttl: '2s' })
            resolve({ ...own, version, queues, crash: () => bed.process(name).crash() })
          })
        })
      await body({ ...app, start })
    }, seed)
  })
}
