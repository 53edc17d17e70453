/** Where a process can be killed on the way of a job: `sent` leaves open whether the store has the write, `stored` loses the reply. */
export const steps = [
  'add: sent',
  'add: stored',
  'claim: before',
  'claim: sent',
  'claim: stored',
  'handler',
  'end: before',
  'end: sent',
  'end: stored',
] as const

export type Step = (typeof steps)[number]

export const isStep = (text: string): text is Step => (steps as readonly string[]).includes(text)

export const stormQueue = 'storm'
/** Each job writes one key here, together with its end. */
export const effectPrefix = '/effects/'
