import { z } from 'zod'

/** A whole number in a path or a query. */
export const wholeField = z.number().int().min(0)
