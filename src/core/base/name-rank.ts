/** Kept outside the scopes, since any object can be one, also a framework's. */
const scopes = new WeakMap<object, Map<string, unknown[]>>()

/**
 * Finds clashes of names that are derived, as from classes and methods. Returns 0 for the first owner of `name` in
 * `scope`, 1 for the second, and so on. Owners must come from the program's text, which bounds their number.
 */
export function nameRank(scope: object, name: string, owner: unknown): number {
  const names = scopes.get(scope) ?? new Map<string, unknown[]>()
  const owners = names.get(name) ?? []
  const rank = owners.indexOf(owner)
  if (rank >= 0) return rank
  scopes.set(scope, names.set(name, owners))
  return owners.push(owner) - 1
}
