import { setTimeout as pause } from 'node:timers/promises'
import { PgBoss } from 'pg-boss'
import type { JobData, QueueDriver, QueueTarget } from './queue-driver.ts'

const idleMs = 5

/** Fetches and completes in batches, with no pause while there are jobs. pg-boss keeps ended jobs until its maintenance runs. */
export async function openPgBossQueue({ url, name }: QueueTarget): Promise<QueueDriver> {
  const boss = new PgBoss({ connectionString: url, schedule: false })
  await boss.start()
  await boss.createQueue(name)
  return {
    add: (data) => boss.send(name, data),
    addMany: (all) =>
      boss.insert(
        name,
        all.map((data) => ({ data })),
      ),
    work: async (handler, batchSize) => {
      const closing = new AbortController()
      const working = (async () => {
        while (!closing.signal.aborted) {
          const jobs = await boss.fetch<JobData>(name, { batchSize })
          for (const { data } of jobs) handler(data)
          await (jobs.length === 0
            ? pause(idleMs)
            : boss.complete(
                name,
                jobs.map(({ id }) => id),
              ))
        }
      })()
      return {
        close: () => {
          closing.abort()
          return working
        },
      }
    },
    close: () => boss.stop(),
  }
}
