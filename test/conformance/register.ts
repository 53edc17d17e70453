import { afterAll, beforeAll, describe, test } from 'vitest'
import type { Blobs } from '../../src/core/contracts/blobs.ts'
import type { Log } from '../../src/core/contracts/log.ts'
import type { Store } from '../../src/core/contracts/store.ts'
import type { BedOf, ConformanceOptions } from '../../src/testing/conformance/bed.ts'
import { blobConformance } from '../../src/testing/conformance/blob-conformance.ts'
import type { BlobConformanceOptions } from '../../src/testing/conformance/blob-scene.ts'
import type { CaseOf } from '../../src/testing/conformance/conformance-case.ts'
import { logConformance } from '../../src/testing/conformance/log-conformance.ts'
import type { LogConformanceOptions } from '../../src/testing/conformance/log-scene.ts'
import { storeConformance } from '../../src/testing/conformance/store-conformance.ts'
import { effort } from '../levels/level.ts'
import { reusedConditions } from './reused-conditions.ts'

/** This case writes 25 MB. */
export const slowConsumer = 'a consumer that does not read'

/** A bed that is closed when its cases are done. */
export interface TestBed<Client = Store> extends BedOf<Client>, AsyncDisposable {}

/** In place of {@link describeConformance} where the engine cannot be started here: `npm test` names it as not tested. */
export function describeUntested(
  engine: string,
  why: string,
  contract: 'store' | 'log' | 'blobs' | 'queue' = 'store',
): void {
  describe(`${engine} keeps the ${contract} contract`, () => {
    test('is not tested', ({ skip }) => skip(why))
  })
}

/**
 * Registers the conformance suite for one engine. A case that does not apply is listed as skipped, with its reason.
 * Only the long tests run the cases whose names begin with one of `longCases`.
 */
export function describeConformance(
  engine: string,
  options: ConformanceOptions,
  openBed: () => Promise<TestBed>,
  longCases: readonly string[] = [],
): void {
  // These cases write megabytes. They go last, or NATS would read them again when each later case opens the store.
  const rank = ({ name, area }: CaseOf<Store, string>): number =>
    name.startsWith(slowConsumer)
      ? 2
      : Number(area === 'bounds' || name.startsWith('a reply holds no more bytes'))
  // The case with several clients makes the same calls.
  const repeated =
    options.abilities?.includes('clients') === true ? ['calls at the same time are linearizable'] : []
  const leftOut = effort([...longCases, ...repeated], [])
  const cases = storeConformance(options)
    .filter(({ name }) => !leftOut.some((start) => name.startsWith(start)))
    .toSorted((a, b) => rank(a) - rank(b))
  describeCases(`${engine} keeps the store contract`, [reusedConditions, ...cases], openBed)
}

/** The same for the engine's topics. Cases have topics of their own, and mostly wait: all but the faults run beside each other. */
export function describeLogConformance(
  engine: string,
  options: LogConformanceOptions,
  openBed: () => Promise<TestBed<Log>>,
): void {
  describeCases(
    `${engine} keeps the log contract`,
    logConformance(options),
    openBed,
    (area) => area !== 'faults',
  )
}

/** The same for the engine's blobs. */
export function describeBlobConformance(
  engine: string,
  options: BlobConformanceOptions,
  openBed: () => Promise<TestBed<Blobs>>,
): void {
  describeCases(`${engine} keeps the blobs contract`, blobConformance(options), openBed)
}

function describeCases<Client>(
  title: string,
  cases: readonly CaseOf<Client, string>[],
  openBed: () => Promise<TestBed<Client>>,
  isConcurrent: (area: string) => boolean = () => false,
): void {
  describe(title, () => {
    let bed: TestBed<Client> | undefined
    beforeAll(async () => {
      bed = await openBed()
    })
    afterAll(async () => {
      await bed?.[Symbol.asyncDispose]()
    })
    for (const each of cases) {
      test(`${each.area}: ${each.name}`, { concurrent: isConcurrent(each.area) }, async ({ skip }) => {
        if (each.absence !== undefined) skip(`declared absence: ${each.absence}`)
        await each.run(bed as TestBed<Client>)
      })
    }
  })
}
