import { context } from '@opentelemetry/api'
import { AsyncLocalStorageContextManager } from '@opentelemetry/context-async-hooks'
import { within } from '../processes/support/eventually.ts'
import { checkProgram } from './compare.ts'
import { startProviders } from './provider-server.ts'

export interface Findings {
  programs: number
  faults: number
  readonly differences: string[]
}

/** The programs mostly wait. */
const atOnce = 6
const timeoutsMs = { one: 180_000, each: 3_600_000 }

export async function checkPrograms(
  firstSeed: number,
  programs: number,
  faults: 'one' | 'each',
  onProgress?: (findings: Findings) => void,
): Promise<Findings> {
  const providers = await startProviders()
  context.setGlobalContextManager(new AsyncLocalStorageContextManager().enable())
  globalThis.AI_SDK_LOG_WARNINGS = false
  const findings: Findings = { programs: 0, faults: 0, differences: [] }
  let next = firstSeed
  async function work(): Promise<void> {
    for (let seed = next++; seed < firstSeed + programs; seed = next++) {
      try {
        const count = await within(
          `seed ${seed} ends`,
          checkProgram(providers, seed, faults),
          timeoutsMs[faults],
        )
        findings.faults += count
      } catch (error) {
        findings.differences.push((error as Error).message)
      }
      findings.programs += 1
      onProgress?.(findings)
    }
  }
  await Promise.all(Array.from({ length: atOnce }, work))
  providers.close()
  context.disable()
  return findings
}
