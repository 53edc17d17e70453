// Interrupted work runs again, in every block. A process that closes gives its work back, and that counts for nothing.
// Only crashes count, and work that keeps killing its process is parked where an operator can replay it.

/** After this many crashes, work may be their cause. Where it can, it then runs alone, and one more crash parks it. */
export const suspectCrashes = 2

/** Work that cannot run alone shares the blame with its neighbors, so it is parked only after this many in a row. */
export const maxCrashes = 5

/** Why work is parked, for its dead letter or record. `what` is such as `this tell`. */
export function crashReason(what: string, crashes: number, wasAlone = false): string {
  return wasAlone
    ? `its process died ${crashes} times, the last time while ${what} ran alone`
    : `its process died ${crashes} times in a row while ${what} ran, which may be the cause`
}
