import { AlthingError } from '../../core/contracts/errors.ts'

/** What BullMQ has and Althing has not: it is refused, never left out in silence. */
export function lacking(what: string, instead?: string): AlthingError {
  const hint = instead === undefined ? '' : `; ${instead}`
  return new AlthingError('invalid-argument', `althing/bullmq does not support ${what}${hint}`, {
    outcome: 'none',
    details: { field: what },
  })
}

/** Gives a class the methods that BullMQ has there: each throws, and says its name. */
export function refuseMethods(type: { readonly prototype: object }, names: string): void {
  for (const name of names.split(' '))
    Object.defineProperty(type.prototype, name, {
      configurable: true,
      value(this: object) {
        throw lacking(`${this.constructor.name}.${name}()`)
      },
    })
}
