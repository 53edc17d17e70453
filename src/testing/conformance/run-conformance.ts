import type { Blobs } from '../../core/contracts/blobs.ts'
import type { Log } from '../../core/contracts/log.ts'
import type { Store } from '../../core/contracts/store.ts'
import type { BedOf } from './bed.ts'
import type { BlobClaim } from './blob-scene.ts'
import type { CaseOf, ConformanceClaim } from './conformance-case.ts'
import type { LogClaim } from './log-scene.ts'

/** The result of one conformance case. */
export interface ResultOf<Client, Claim> {
  readonly case: CaseOf<Client, Claim>
  /** The result of the case. `absent` means skipped, for the reason in `case.absence`. */
  readonly status: 'passed' | 'failed' | 'absent'
  readonly error?: unknown
}

/** The results of a conformance run, grouped by status. */
export interface ReportOf<Client, Claim> {
  /** The cases that passed. */
  readonly passed: readonly ResultOf<Client, Claim>[]
  /** The cases that failed. */
  readonly failed: readonly ResultOf<Client, Claim>[]
  /** The cases that were skipped. */
  readonly absent: readonly ResultOf<Client, Claim>[]
}

/** The result of one conformance case. */
export type ConformanceResult = ResultOf<Store, ConformanceClaim>
/** The results of a conformance run, grouped by status. */
export type ConformanceReport = ReportOf<Store, ConformanceClaim>

/** Runs conformance cases in sequence, without a test runner. Failures are reported, not thrown. */
export const runConformance = runCases<Store, ConformanceClaim>

/** Runs log conformance cases in sequence, without a test runner. Failures are reported, not thrown. */
export const runLogConformance = runCases<Log, LogClaim>

/** Runs blob conformance cases in sequence, without a test runner. Failures are reported, not thrown. */
export const runBlobConformance = runCases<Blobs, BlobClaim>

async function runCases<Client, Claim>(
  cases: readonly CaseOf<Client, Claim>[],
  bed: BedOf<Client>,
  onResult: (result: ResultOf<Client, Claim>) => void = () => {},
): Promise<ReportOf<Client, Claim>> {
  const results: ResultOf<Client, Claim>[] = []
  for (const each of cases) {
    const result = await runCase(each, bed)
    results.push(result)
    onResult(result)
  }
  const having = (status: ResultOf<Client, Claim>['status']): typeof results =>
    results.filter((result) => result.status === status)
  return { passed: having('passed'), failed: having('failed'), absent: having('absent') }
}

async function runCase<Client, Claim>(
  each: CaseOf<Client, Claim>,
  bed: BedOf<Client>,
): Promise<ResultOf<Client, Claim>> {
  if (each.absence !== undefined) return { case: each, status: 'absent' }
  try {
    await each.run(bed)
    return { case: each, status: 'passed' }
  } catch (error) {
    return { case: each, status: 'failed', error }
  }
}
