import { AlthingError } from '../../../core/contracts/errors.ts'
import { unreachableAdvice } from '../../../core/peers/peer-address.ts'
import { addressOption } from './shelf-link.ts'
import type { StepOutput, StepResult } from './step.ts'

export const maxLosses = 10

type Compute = (inputs: readonly StepOutput[]) => Promise<StepResult>

/** The output of one task, and how to compute it again from those before it (Zaharia et al., "Resilient Distributed Datasets", NSDI 2012). */
export class Part {
  /** As long as it is believed to exist. */
  output: StepOutput | undefined
  losses = 0
  readonly #sources: readonly Part[]
  readonly #compute: Compute
  #computing: Promise<StepOutput> | undefined
  /** Called each time it has been computed, also after a loss. */
  onMade: (() => void) | undefined

  constructor(sources: readonly Part[], compute: Compute) {
    this.#sources = sources
    this.#compute = compute
  }

  /** All callers share one computation. */
  async get(): Promise<StepOutput> {
    if (this.output !== undefined) return this.output
    this.#computing ??= this.#make().finally(() => {
      this.#computing = undefined
    })
    return await this.#computing
  }

  /** Forgets `used` if it lies at this address. A newer output stays: several readers report the same loss. */
  lose(used: StepOutput | undefined, address: string): void {
    if (this.output !== used || used?.partitions.flat()[0]?.address !== address) return
    this.output = undefined
    this.losses += 1
  }

  async #make(): Promise<StepOutput> {
    for (let losses = 1; ; losses++) {
      const inputs = await Promise.all(this.#sources.map((source) => source.get()))
      const result = await this.#compute(inputs)
      if (!('lost' in result)) {
        this.output = result
        this.onMade?.()
        return result
      }
      if (losses === maxLosses) throw unreachable(result.lost)
      for (const [i, source] of this.#sources.entries()) source.lose(inputs[i], result.lost)
    }
  }
}

export function unreachable(address: string): AlthingError {
  const advice = unreachableAdvice(address, addressOption)
  return new AlthingError(
    'unavailable',
    `intermediate map-reduce data could not be fetched ${maxLosses} times, last from ${address}; ${advice}`,
  )
}
