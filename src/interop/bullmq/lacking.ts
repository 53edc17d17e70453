import { AlthingError } from '../../core/contracts/errors.ts'

/** Returns the error for a BullMQ feature that Althing lacks. Such a feature is refused, never silently ignored. */
export function lacking(what: string, instead?: string): AlthingError {
  const hint = instead === undefined ? '' : `; ${instead}`
  return new AlthingError('invalid-argument', `althing/bullmq does not support ${what}${hint}`, {
    outcome: 'none',
    details: { field: what },
  })
}

/** Gives a class the BullMQ methods that Althing lacks. Each throws an error with its name. */
export function refuseMethods(type: { readonly prototype: object }, names: string): void {
  for (const name of names.split(' '))
    Object.defineProperty(type.prototype, name, {
      configurable: true,
      value(this: object) {
        throw lacking(`${this.constructor.name}.${name}()`)
      },
    })
}
