import type { Store } from '../../contracts/store.ts'
import type { ConformanceBed } from './bed.ts'
import type { ConformanceCase, ConformanceClaim } from './conformance-case.ts'

export interface ConformanceResult<Client = Store, Claim = ConformanceClaim> {
  readonly case: ConformanceCase<Client, Claim>
  /** `absent`: the case does not apply, for the reason that it states. */
  readonly status: 'passed' | 'failed' | 'absent'
  readonly error?: unknown
}

export interface ConformanceReport<Client = Store, Claim = ConformanceClaim> {
  readonly passed: readonly ConformanceResult<Client, Claim>[]
  readonly failed: readonly ConformanceResult<Client, Claim>[]
  readonly absent: readonly ConformanceResult<Client, Claim>[]
}

/** Runs the cases one after the other, for programs that have no test runner. Never rejects because of a case. */
export async function runConformance<Client = Store, Claim = ConformanceClaim>(
  cases: readonly ConformanceCase<Client, Claim>[],
  bed: ConformanceBed<Client>,
  onResult: (result: ConformanceResult<Client, Claim>) => void = () => {},
): Promise<ConformanceReport<Client, Claim>> {
  const results: ConformanceResult<Client, Claim>[] = []
  for (const each of cases) {
    const result = await runCase(each, bed)
    results.push(result)
    onResult(result)
  }
  const having = (status: ConformanceResult['status']): typeof results =>
    results.filter((result) => result.status === status)
  return { passed: having('passed'), failed: having('failed'), absent: having('absent') }
}

async function runCase<Client, Claim>(
  each: ConformanceCase<Client, Claim>,
  bed: ConformanceBed<Client>,
): Promise<ConformanceResult<Client, Claim>> {
  if (each.absence !== undefined) return { case: each, status: 'absent' }
  try {
    await each.run(bed)
    return { case: each, status: 'passed' }
  } catch (error) {
    return { case: each, status: 'failed', error }
  }
}
