package ref

// Run sends c, and waits for its end. Generated code calls it for methods without results.
func Run(c *Call) error {
	results := c.Wait()
	defer c.End()
	return results.Err()
}
