/** Settles like `work`, but only after `end` has finished. The type of `Promise.finally` does not promise that. */
export async function endingWith<T>(work: Promise<T>, end: () => Promise<void>): Promise<T> {
  try {
    return await work
  } finally {
    await end()
  }
}
