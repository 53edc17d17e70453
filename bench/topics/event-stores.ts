import { randomUUID } from 'node:crypto'
import { existsSync } from 'node:fs'
import { createRequire } from 'node:module'
import { resolve } from 'node:path'
import { open } from 'althing'

export interface EventDriver {
  /** Appends one event at an expected version, and returns the new version. */
  append(stream: string, expected: number): Promise<number>
  close(): Promise<void>
}

interface Emmett {
  getPostgreSQLEventStore(url: string): {
    appendToStream(
      stream: string,
      events: object[],
      options: object,
    ): Promise<{ nextExpectedStreamVersion: bigint }>
    close(): Promise<void>
  }
}

const emmett = '@event-driven-io/emmett-postgresql'
const installed = resolve('.cache/emmett/node_modules', emmett)
const event = { type: 'deposited', data: { amount: 100, note: 'x'.repeat(200) } } as const
const eventsPerStream = 200

export function emmettUnavailable(): string | undefined {
  return existsSync(installed)
    ? undefined
    : `Emmett is not installed: npm install --prefix .cache/emmett ${emmett}@0.42.0`
}

export function openEmmett(url: string): EventDriver {
  const store = (createRequire(import.meta.url)(installed) as Emmett).getPostgreSQLEventStore(url)
  return {
    async append(stream, expected) {
      const result = await store.appendToStream(stream, [event], { expectedStreamVersion: BigInt(expected) })
      return Number(result.nextExpectedStreamVersion)
    },
    close: () => store.close(),
  }
}

export async function openOurEvents(url: string): Promise<EventDriver> {
  const althing = await open(url, { timeout: '60s' })
  const accounts = althing.topics.events('accounts', { types: { deposited: {} } })
  return {
    append: (stream, expectedVersion) => accounts.append(stream, [event], { expectedVersion }),
    close: () => althing.close(),
  }
}

/** Appends a second. Each caller has streams of its own. */
export async function appendRate(driver: EventDriver, callers: number, forMs: number): Promise<number> {
  const beganMs = performance.now()
  let appended = 0
  const loop = async (): Promise<void> => {
    const id = randomUUID()
    for (let n = 0; performance.now() - beganMs < forMs; n++, appended++) {
      const expected = n % eventsPerStream
      const version = await driver.append(`account-${id}.${n - expected}`, expected)
      if (version !== expected + 1) throw new Error(`version ${version} follows ${expected}`)
    }
  }
  await Promise.all(Array.from({ length: callers }, loop))
  return (appended * 1_000) / (performance.now() - beganMs)
}
