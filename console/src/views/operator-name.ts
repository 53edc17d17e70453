import { remember, remembered } from '../remembered.ts'

/** Who has last acted on this browser: offered again for the next record. */
export function operatorName(): string {
  return remembered('operator') ?? ''
}

export function rememberOperator(name: string): void {
  remember('operator', name)
}
