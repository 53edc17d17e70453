/** A pair of token and request counts. A budget limits both, so the helpers below work on both at once. */
export type Amounts = readonly [tokens: number, requests: number]

export const nothing: Amounts = [0, 0]

export const amountsOf = (each: (index: 0 | 1) => number): Amounts => [each(0), each(1)]
export const plus = (a: Amounts, b: Amounts): Amounts => [a[0] + b[0], a[1] + b[1]]
export const minus = (a: Amounts, b: Amounts): Amounts => [a[0] - b[0], a[1] - b[1]]
export const least = (a: Amounts, b: Amounts): Amounts => amountsOf((i) => Math.min(a[i], b[i]))

/** Whether `has` is at least `needs` in both amounts, with a tolerance for floating-point rounding. */
export const covers = (has: Amounts, needs: Amounts): boolean =>
  has[0] >= needs[0] - 1e-3 && has[1] >= needs[1] - 1e-3

export const isNothing = (amounts: Amounts): boolean => covers(amounts, nothing) && covers(nothing, amounts)
