/** Settles like `work`, but only after `end` has finished. The type of `Promise.finally` does not promise that. */
export async function endingWith<T>(work: Promise<T>, end: () => Promise<void>): Promise<T> {
  try {
    return await work
  } finally {
    await end()
  }
}

/** Runs `work` with a resource, and then closes the resource, even if `work` throws. */
export async function withClosing<Resource extends { close(): Promise<void> } | undefined, T>(
  resource: Resource,
  work: (resource: Resource) => Promise<T>,
): Promise<T> {
  try {
    return await work(resource)
  } finally {
    await resource?.close()
  }
}
