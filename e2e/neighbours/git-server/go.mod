module reckon.dev/e2e/neighbours/git-server

go 1.27.0

tool reckon.dev/e2e/neighbours/git-server
