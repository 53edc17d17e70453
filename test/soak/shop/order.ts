/** What an order leaves in the store, each key written once. */
export const effectsPrefix = 'effects/'
export const effectKey = (order: number, effect: string): string => `${effectsPrefix}${order}/${effect}`

/** These are paid from an account, by two-phase commit. */
export const isPrepaid = (order: number): boolean => order % 20 === 1
/** These fail half way, and are undone. */
export const isDeclined = (order: number): boolean => order % 20 === 2

export const effectsOf = (order: number): readonly string[] => [
  'invoice',
  isDeclined(order) ? 'refund' : 'parcel',
]
