import { AlthingError } from '../../../core/contracts/errors.ts'
import { unreachableAdvice } from '../../../core/peers/peer-address.ts'
import { addressOption } from './chunk-transport.ts'
import type { StepOutput, StepResult } from './step.ts'

export const maxLosses = 10

type Compute = (inputs: readonly StepOutput[]) => Promise<StepResult>

// The output of one map or reduce task, with its lineage: the parts from which it is recomputed if it is lost
// (Zaharia et al., "Resilient Distributed Datasets", NSDI 2012).
export class Part {
  /** Undefined until the output is computed, and again after it is reported lost. */
  output: StepOutput | undefined
  losses = 0
  readonly #sources: readonly Part[]
  readonly #compute: Compute
  #computing: Promise<StepOutput> | undefined
  /** Called each time the output has been computed, including after a loss. */
  onComputed: (() => void) | undefined

  constructor(sources: readonly Part[], compute: Compute) {
    this.#sources = sources
    this.#compute = compute
  }

  /** Returns the output, computing it if needed. Concurrent callers share one computation. */
  async get(): Promise<StepOutput> {
    if (this.output !== undefined) return this.output
    this.#computing ??= this.#make().finally(() => {
      this.#computing = undefined
    })
    return await this.#computing
  }

  /** Forgets the output `used` if it is stored at `address`. Keeps a newer one: several readers may report one loss. */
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
        this.onComputed?.()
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
