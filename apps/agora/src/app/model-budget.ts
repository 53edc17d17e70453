import type { Althing, Budget } from '../althing.ts'

/** A person goes first, then a conversation that has begun. */
export const priorities = { guest: 2, reply: 1, timer: 0 } as const

/** A real model costs money. */
export const defaultTokensPerMinute = { scripted: 300_000, real: 10_000 } as const

/** One budget for all calls of the model, on all workers. */
export function budgetOf(althing: Althing, tokensPerMinute: number): Budget {
  return althing.resilience.budget('agora.model', { tokens: tokensPerMinute, every: '1m' })
}
