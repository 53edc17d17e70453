/** A list. `await` gives its first page, and `for await` gives every item of every page. */
export type Listing<Item, Page = readonly Item[]> = Promise<Page> & AsyncIterable<Item>

/** Creates a listing that has only one page. */
export function listing<Page extends readonly unknown[]>(
  read: () => Promise<Page>,
): Listing<Page[number], Page> {
  return pagedListing(
    read,
    (page) => page,
    () => undefined,
  )
}

/**
 * Reads the first page at once, and later ones as the loop reaches them. `next` reads the page after the given one, or
 * returns `undefined` at the end.
 */
export function pagedListing<Item, Page>(
  read: () => Promise<Page>,
  itemsOf: (page: Page) => Iterable<Item>,
  next: (page: Page) => Promise<Page> | undefined,
): Listing<Item, Page> {
  const first = read()
  return Object.assign(first, {
    async *[Symbol.asyncIterator]() {
      let page: Page | undefined = await first
      while (page !== undefined) {
        yield* itemsOf(page)
        page = await next(page)
      }
    },
  })
}
