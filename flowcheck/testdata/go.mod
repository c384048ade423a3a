module example.com/flows

go 1.26.0
