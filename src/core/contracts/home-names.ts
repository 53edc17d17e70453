import { invalidArgument } from './errors.ts'

/** A home is a named store for actors. The main one is the store of `open()`, which lists the others. */
export const mainHome = 'main'

export function checkedHomeName(name: unknown): string {
  if (typeof name === 'string' && /^[a-z\d][\w.-]{0,63}$/i.test(name)) return name
  // A URL that was given by mistake may contain a password.
  const shown = typeof name === 'string' && /[:@=]/.test(name) ? 'a URL' : name
  throw invalidArgument('home', shown, "a name of 1 to 64 letters, digits, '_', '.' or '-'")
}
