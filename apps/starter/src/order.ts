export interface Order {
  /** The client chooses it. An id counts once, however often it is sent. */
  readonly id: string
  readonly item: string
  readonly quantity: number
}

/** The answer to a request whose body is not an order. */
export const notAnOrder = {
  error: 'Send JSON with an id and an item of 1 to 100 characters, and a whole quantity from 1 to 1000.',
}

export const notOpen = { error: 'No open order has this id.' }

export const notAnItem = { error: 'An item has 1 to 100 characters.' }

export function isName(value: unknown): value is string {
  return typeof value === 'string' && /^[^\p{Cc}\p{Cs}]{1,100}$/u.test(value)
}

export function parseOrder(body: unknown): Order | undefined {
  const { id, item, quantity } = (body ?? {}) as Record<string, unknown>
  if (!isName(id) || !isName(item) || typeof quantity !== 'number') return undefined
  return Number.isInteger(quantity) && quantity >= 1 && quantity <= 1000 ? { id, item, quantity } : undefined
}
