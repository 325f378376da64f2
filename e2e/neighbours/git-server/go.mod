module reckon.dev/e2e/neighbours/git-server

go 1.26.8

tool reckon.dev/e2e/neighbours/git-server
