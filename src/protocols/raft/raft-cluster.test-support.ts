import { textFromBytes } from '../../core/base/bytes.ts'
import type { Random } from '../../core/contracts/world.ts'
import { decodeConfiguration } from './configuration.ts'
import type { Entry } from './types.ts'

/** Deterministic random numbers (a 32-bit mixing generator); the same seed gives the same numbers. */
export class SeededRandom implements Random {
  #state: number

  constructor(seed: number) {
    this.#state = seed >>> 0
  }

  float(): number {
    this.#state = (this.#state + 0x9e3779b9) >>> 0
    let mixed = this.#state
    mixed = Math.imul(mixed ^ (mixed >>> 16), 0x21f0aaad)
    mixed = Math.imul(mixed ^ (mixed >>> 15), 0x735a2d97)
    return ((mixed ^ (mixed >>> 15)) >>> 0) / 2 ** 32
  }

  integer(min: number, max: number): number {
    return min + Math.floor(this.float() * (max - min + 1))
  }

  bytes(length: number): Uint8Array {
    return Uint8Array.from({ length }, () => this.integer(0, 255))
  }
}

export function describeEntry({ kind, term, data }: Entry): string {
  if (kind === 'empty') return `${term}:`
  return kind === 'command' ? `${term}:${textFromBytes(data)}` : `${term}:${describeConfiguration(data)}`
}

function describeConfiguration(data: Uint8Array): string {
  const { voters, outgoingVoters, learners } = decodeConfiguration(data)
  const outgoing = outgoingVoters === undefined ? '' : `&${outgoingVoters}`
  return `{${voters}${outgoing}${learners === undefined ? '' : `;${learners}`}}`
}
