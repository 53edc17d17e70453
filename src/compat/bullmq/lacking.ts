import { AlthingError } from '../../core/contracts/errors.ts'

/** What BullMQ has and Althing has not: it is refused, never left out in silence. */
export function lacking(what: string, instead?: string): AlthingError {
  const hint = instead === undefined ? '' : `; ${instead}`
  return new AlthingError('invalid-argument', `althing/bullmq does not support ${what}${hint}`, {
    outcome: 'none',
    details: { field: what },
  })
}

const whileAlive = 'leave it out: a job stays with its worker while that lives'

/** What to do about options that many programs set. */
const hints: Readonly<Record<string, string>> = {
  prefix: 'leave it out, or make it part of the name of the queue',
  lockDuration: whileAlive,
  lockRenewTime: whileAlive,
  stalledInterval: whileAlive,
  maxStalledCount: 'leave it out: a job whose worker dies is done again once',
  drainDelay: 'leave it out: workers hear of new jobs at once',
}

/** Throws for an option that is set and not among `known`. */
export function refuseUnknown(owner: string, options: object, known: readonly string[]): void {
  for (const [name, value] of Object.entries(options))
    if (value !== undefined && !known.includes(name))
      throw lacking(`the option ${name} of ${owner}`, hints[name])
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
