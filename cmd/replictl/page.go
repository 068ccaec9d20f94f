package main

import "github.com/spf13/cobra"

func (t *tool) page() *cobra.Command {
	return &cobra.Command{Use: "page", Short: "Print a link that logs a browser in to the web page", Args: needs(),
		Long: `Print a link to the web page. The link logs one browser in with the token that replictl uses. It works once, within
10 minutes. The browser stays logged in for 12 hours, or until the token expires if that is earlier.`,
		RunE: func(cmd *cobra.Command, _ []string) error {
			c, err := t.client()
			if err != nil {
				return err
			}
			url, err := c.PageURL(cmd.Context())
			if err != nil {
				return err
			}
			t.printf("%s", url)
			return nil
		}}
}
