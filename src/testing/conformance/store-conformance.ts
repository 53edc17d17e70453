import { strict as check } from 'node:assert'
import type { ConformanceOptions } from './bed.ts'
import { boundCases } from './cases/bounds.ts'
import { broadcastCases } from './cases/broadcasts.ts'
import { callCases } from './cases/calls.ts'
import { comparisonCases } from './cases/comparisons.ts'
import { concurrencyCases } from './cases/concurrency.ts'
import { faultCases } from './cases/faults.ts'
import { leaseTimingCases } from './cases/lease-timing.ts'
import { leaseCases } from './cases/leases.ts'
import { olderReadCases, readCases } from './cases/reads.ts'
import { revisionCases } from './cases/revisions.ts'
import { transactionCases } from './cases/transactions.ts'
import { resumeCases, watchCases, watchEndCases } from './cases/watches.ts'
import { type Cases, type ConformanceCase, holds, lacking, toCases } from './conformance-case.ts'
import { Scene } from './scene.ts'

/** The cases of the store suite, by the heading under which a report lists them. */
const areas: Readonly<Record<string, Cases>> = {
  reads: readCases,
  'older reads': olderReadCases,
  revisions: revisionCases,
  transactions: transactionCases,
  comparisons: comparisonCases,
  bounds: boundCases,
  leases: leaseCases,
  'the time of leases': leaseTimingCases,
  watches: watchCases,
  'resuming a watch': resumeCases,
  'the end of a watch': watchEndCases,
  broadcasts: broadcastCases,
  calls: callCases,
  faults: faultCases,
  concurrency: concurrencyCases,
}

/**
 * Returns the conformance cases for a store engine. Register them with your test runner, or pass them to
 * {@link runConformance}. Cases that do not apply give the reason in `absence`.
 */
export function storeConformance(options: ConformanceOptions): readonly ConformanceCase[] {
  const declarations: Cases = {
    async 'the engine states its capabilities, and has what it was said to have'(scene) {
      const { store } = scene
      check.deepEqual(store.capabilities, options.capabilities)
      check.equal(store.keepLeasesAlive !== undefined, scene.has('bulk-renewal'), 'keepLeasesAlive')
      // Fixtures from before this ability existed do not declare it, although the store that they wrap has it now.
      if (scene.has('broadcast')) check.ok(store.broadcast !== undefined, 'broadcast')
    },
  }
  const suite = { areas: { declarations, ...areas }, holds, without: lacking }
  return toCases(suite, options, (bed, play, title) =>
    new Scene(bed, options, title.includes('lease')).play(play),
  )
}
