// A chat, generated from a seed: the features of its server, what its user does, and what the model answers.
import * as fc from 'fast-check'

export const toolNames = [
  'look',
  'draft',
  'broken',
  'odd',
  'progress',
  'mail',
  'forbidden',
  'locate',
  'invented',
] as const

const call = fc.record({
  name: fc.constantFrom(...toolNames, 'mail', 'draft'),
  isMisspelt: fc.constantFrom(false, false, false, false, true),
})

const words = fc.array(fc.constantFrom('Your ', 'account 47', '11 ', 'größe ', 'is paid. ', '🦉 ', 'ok\n'), {
  maxLength: 5,
})

const round = fc.record({
  thinks: fc.boolean(),
  words,
  calls: fc.array(call, { minLength: 1, maxLength: 3 }),
})

const question = fc.record({
  action: fc.constantFrom('send', 'send', 'edit', 'regenerate'),
  hasPhoto: fc.constantFrom(false, false, true),
  rounds: fc.array(round, { maxLength: 2 }),
  words,
  approves: fc.boolean(),
  /** The provider answers the last call with 400. */
  isRefused: fc.constantFrom(false, false, false, false, false, true),
})

const programs = fc.record({
  provider: fc.constantFrom('openai', 'anthropic'),
  caller: fc.constantFrom('streamText', 'streamText', 'agent', 'prepareCall'),
  approval: fc.constantFrom('status', 'rule', 'policy', 'needsApproval'),
  hasWriter: fc.boolean(),
  hasTitle: fc.boolean(),
  redacts: fc.boolean(),
  isSmooth: fc.boolean(),
  sendsReasoning: fc.boolean(),
  hasMetadata: fc.boolean(),
  namesMessages: fc.boolean(),
  masksErrors: fc.boolean(),
  repairs: fc.boolean(),
  preparesSteps: fc.boolean(),
  hasFallback: fc.boolean(),
  signsApprovals: fc.boolean(),
  /** It awaits a timer before it calls the SDK, as it would await its database. */
  loadsFirst: fc.boolean(),
  hasRequestSpan: fc.boolean(),
  maxSteps: fc.constantFrom(1, 2, 5, 5),
  questions: fc.array(question, { minLength: 1, maxLength: 2 }),
  /** Its `stopWhen` and `prepareStep` read data that the turn changes, so a replay gets other answers. */
  readsProgress: fc.boolean(),
})

export type Program = typeof programs extends fc.Arbitrary<infer Value> ? Value : never

export async function programOf(seed: number): Promise<Program> {
  return (await fc.sample(programs, { seed, numRuns: 1, plugins: [fc.unbiased()] }))[0] as Program
}

export const modelFaults = ['overloaded', 'cut-off', 'reset', 'error-event'] as const
export const processFaults = ['crash', 'deploy'] as const

/** `at` counts the requests of the model, or for a process all that can be observed. */
export interface Fault {
  readonly kind: (typeof modelFaults)[number] | (typeof processFaults)[number]
  readonly at: number
}
