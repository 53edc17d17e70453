// Every block runs interrupted work again. A graceful shutdown returns its work without penalty. Only crashes count:
// work that keeps killing its process is parked, so that an operator can replay it.

/** After this many crashes, the work is a suspect. If possible it then runs alone, and one more crash parks it. */
export const suspectCrashes = 2

/** Work that cannot run alone may be innocent, so it is parked only after this many crashes in a row. */
export const maxCrashes = 5

/** Explains why work is parked, for its dead letter or record. `what` names the work, such as `this tell`. */
export function crashReason(what: string, crashes: number, wasAlone = false): string {
  return wasAlone
    ? `its process died ${crashes} times, the last time while ${what} ran alone`
    : `its process died ${crashes} times in a row while ${what} ran, which may be the cause`
}
