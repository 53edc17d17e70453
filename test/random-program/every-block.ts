import { isAlthingError } from 'althing'
import { type Application, names } from './block-use.ts'
import * as coordination from './coordination-uses.ts'
import * as data from './data-uses.ts'
import * as messaging from './messaging-uses.ts'
import { sleep } from './random-program.ts'
import * as work from './work-uses.ts'

const uses = { ...coordination, ...data, ...messaging, ...work }

export const blockNames = Object.keys(uses)

/** Starts every block. The function that it returns takes each step once, and keeps no results. */
export async function startEveryBlock(
  stores: Pick<Application, 'althing' | 'sharded'>,
): Promise<() => Promise<unknown>> {
  const application: Application = {
    ...stores,
    ran() {},
    grows() {},
    async until(condition) {
      while (!(await condition())) await sleep(stores.althing.world, 100)
    },
  }
  const started = await Promise.all(Object.values(uses).map(async (use) => await use(application)))
  const unlessRefused = (error: unknown): void => {
    if (!isAlthingError(error) || !['not-found', 'conflict', 'no-space'].includes(error.code)) throw error
  }
  return () =>
    Promise.all(
      started.map(async ({ steps, read }) => {
        for (const [n, step] of Object.values(steps).entries())
          await step(names[0], n + 1).catch(unlessRefused)
        await read?.(names[0]).catch(unlessRefused)
      }),
    )
}
